"""Parses the command line of a subcommand that passes its last arguments on to the nodes."""

from __future__ import annotations

from typing import Any

from typer.core import TyperCommand

from starling.tools.lib.client.access import MissingPasswordError


class VerbatimCommand(TyperCommand):
    """After HOST:PORT and one more argument, only the exact names of the subcommand's flags are flags.

    Typer would read an ACL rule such as -hgetall or -@dangerous as a group of short flags.
    """

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        options: list[Any] = [each for each in self.params if each.param_type_name == "option"]
        takes_value = {name: not each.is_flag for each in options for name in each.opts}
        flags: list[str] = []
        positional: list[str] = []
        rest = args[::-1]
        while rest:
            arg = rest.pop()
            if arg == "--" and rest:
                break
            if takes_value.get(arg) and rest:
                flags += arg, rest.pop()
            elif (
                takes_value.get(arg) is False
                or (arg.startswith("--") and "=" in arg and takes_value.get(arg.partition("=")[0]))
                or (arg.startswith("-") and len(positional) < 2)
            ):
                flags.append(arg)
            else:
                positional.append(arg)
        return super().parse_args(ctx, [*flags, "--", *positional, *reversed(rest)])


class CallCommand(VerbatimCommand):
    """Also takes -aPASSWORD after the command. That looks like the ACL rule -append, so it counts only if the
    first node cannot be used without it.
    """

    def invoke(self, ctx: Any) -> Any:
        try:
            return super().invoke(ctx)
        except MissingPasswordError:
            args = list(ctx.params["command"])
            if not (found := [index for index, arg in enumerate(args) if index and arg.startswith("-a")]):
                raise
        ctx.params.update(password=args.pop(found[-1]).removeprefix("-a"), command=args)
        return super().invoke(ctx)
