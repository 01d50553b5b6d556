"""How releases up to 1.3 read a user's rules.

They drop the rules for commands and categories that they lack, so they compute other fingerprints for the
same line. Later releases keep every rule, so a new command or category needs no entry here.
"""

from __future__ import annotations

import re
from typing import Final

from starling.cluster.session.acl.absent import NAME, may_be_absent

_RULE: Final = re.compile(rb" [+-](%b)" % NAME.pattern)
_ADDED_IN_1_3: Final = re.compile(
    rb"""@json | @search
    | json\.(arr(append|index|insert|len|pop|trim) | clear | debug(\|help|\|memory)? | del | forget | m?get
        | merge | m?set | num(incr|mult|pow)by | obj(keys|len) | resp | str(append|len) | toggle | type)
    | ft\.(aggregate | alias(add|del|update) | alter | create | cursor(\|del|\|read)? | drop(index)? | info
        | search | tagvals | _(aliasadd|alter|create)ifnx | _(aliasdel|drop|dropindex)ifx | _define
        | _list)""",
    re.VERBOSE,
)


def as_in_1_2(rules: bytes) -> bytes:
    return _RULE.sub(lambda rule: b"" if may_be_absent(rule[1]) else rule[0], rules)


def as_in_1_3(rules: bytes) -> bytes:
    return _RULE.sub(lambda rule: rule[0] if _ADDED_IN_1_3.fullmatch(rule[1]) else as_in_1_2(rule[0]), rules)
