"""Reads the findings of a simulated cluster through the command line, and follows their remedies."""

import json

from tests.tools.admin.autopilot.addresses import at

EXIT_CODES = {"critical": (3, 1), "error": (0, 1), "warning": (0, 0), "info": (0, 0)}


class Operator:
    def __init__(self, starling, cluster, host=None):
        self.starling, self.cluster, self.entry = starling, cluster, at(host or cluster.hosts[-1])

    def findings(self):
        done = self.starling(self.cluster, f"status {self.entry} --json --check")
        found = json.loads(done.out)["findings"]
        assert done.code == (EXIT_CODES[found[0]["severity"]][0] if found else 0)
        return found

    def codes(self):
        return {each["code"] for each in self.findings()}

    def sees(self, code, *parts):
        """Returns the finding, which `check` must show too."""
        found = self.findings()
        finding = next((each for each in found if each["code"] == code), None)
        assert finding, found
        assert all(part in finding["text"] for part in parts), finding
        checked = self.starling(self.cluster, f"check {self.entry}", code=EXIT_CODES[found[0]["severity"]][1])
        assert code in checked.out
        return finding

    def follows(self, finding, **placeholders):
        command = next(each["command"] for each in finding["remedies"] if each["command"])
        for name, value in placeholders.items():
            command = command.replace(name, value)
        self.starling(self.cluster, command.removeprefix("starling "), code=0)

    def sees_gone(self, *codes):
        for _ in range(30):
            if not self.codes() & set(codes):
                return
            self.cluster.simulation.run_for(1000)
        raise AssertionError(self.findings())
