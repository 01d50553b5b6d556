from starling.protocol.rdb import codes


def numbers() -> dict[str, int]:
    return {name: value for name, value in vars(codes).items() if isinstance(value, int)}


def test_value_types_and_opcodes_are_distinct() -> None:
    leading = [value for name, value in numbers().items() if not name.startswith(("ENCODED_", "NODE_"))]
    assert len(leading) == len(set(leading))
