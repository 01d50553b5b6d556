from __future__ import annotations

from starling.cluster.session.pubsub import PubSub
from starling.cluster.session.session import Kind, Session
from starling.protocol.resp.types import Push, Reply


def listener() -> tuple[Session, list[Reply]]:
    got: list[Reply] = []
    return Session(1, "", "", got.append, lambda: None, 0), got


def kind(session: Session) -> Kind:
    return session.kind


def test_messages_reach_channels_and_patterns() -> None:
    pubsub = PubSub()
    one, got = listener()
    pubsub.subscribe(one, b"news")
    pubsub.subscribe_pattern(one, b"ne*")
    assert pubsub.publish(b"news", b"hi") == 2
    assert pubsub.publish(b"other", b"hi") == 0
    assert got == [Push([b"message", b"news", b"hi"]), Push([b"pmessage", b"ne*", b"news", b"hi"])]


def test_a_client_is_of_type_pubsub_while_it_has_subscriptions() -> None:
    pubsub = PubSub()
    one, _ = listener()
    pubsub.subscribe(one, b"a")
    pubsub.subscribe_pattern(one, b"b*")
    assert kind(one) is Kind.PUBSUB
    pubsub.unsubscribe(one, b"a")
    assert kind(one) is Kind.PUBSUB
    pubsub.unsubscribe_pattern(one, b"b*")
    assert kind(one) is Kind.NORMAL
    assert one.kind is Kind.NORMAL


def test_forget_removes_all_subscriptions() -> None:
    pubsub = PubSub()
    one, got = listener()
    for name in (b"a", b"b"):
        pubsub.subscribe(one, name)
        pubsub.subscribe_pattern(one, name)
    pubsub.forget(one)
    pubsub.unsubscribe(one, b"never")
    assert (list(pubsub.channels), pubsub.pattern_count, pubsub.publish(b"a", b"x"), got) == ([], 0, 0, [])
