"""Runs the tools against a simulated cluster, and then the commands that they advise."""

import json
import re
import shlex

from tests.cluster.node.shared.configured import Configured

ENTRY = "10.0.0.1:7000"


class Console:
    def __init__(self, starling, cluster):
        self._starling, self.cluster = starling, cluster
        self._login = " --user admin --password any" * isinstance(cluster, Configured)

    def run(self, line, code=0):
        """`{}` stands for a node's address."""
        line = re.sub(r" [\d.]+:7000", self._login + r"\g<0>", line.replace("{}", ENTRY), count=1)
        output = self._starling(self.cluster, line, code=code).out
        assert not re.search("[0-9a-f]{64}", output)
        return output

    def findings(self):
        return {each["code"]: each for each in json.loads(self.run("status {} --json"))["findings"]}

    def follow(self, remedy):
        line = remedy["command"].replace("${SECRET:?}", "B").replace("${RULE1:?}", ">B")
        for command in line.split(" && "):
            if match := re.fullmatch(r"redis-cli (?:--user admin )?-h (\S+) -p 7000 (.*)", command):
                host = next(each for each in self.cluster.hosts if each.host == match[1])
                assert self.cluster.admin(host).call(*shlex.split(match[2])) in (b"OK", 1)
            else:
                self.run(command.removeprefix("starling "))
        self.cluster.run(1500)

    def cure(self, code, *, keeps=False):
        remedies = [each for each in self.findings()[code]["remedies"] if each["command"]]
        self.follow(next(each for each in remedies if each["action"].startswith("To keep") == keeps))
        assert self.findings() == {}
