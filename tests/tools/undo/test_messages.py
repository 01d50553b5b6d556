"""What `archive log`, `undo` and `restore` report where an operator could misread them."""

import pytest

pytestmark = pytest.mark.e2e


def test_conflicts_and_an_existing_list_name_the_next_step(server, starling, tmp_path):
    start = server.mark()
    server.client.set("cart", "bad")
    end = server.mark()
    server.client.set("cart", "later")
    arguments = (*server.arguments(start, end), "--match", "cart", "--list", str(tmp_path / "list"))
    output = starling(*arguments).out
    assert "Nothing was undone: 1 key may still be damaged" in output
    assert f"depend on a bad one: {server.log('--match', 'cart')[1]['id']} (SET). --merge keeps" in output
    assert "Pass another name to --list" in starling(*arguments, code=1).err


def test_log_warns_that_the_archiver_has_stopped(server, starling):
    server.mark()
    assert not starling("archive", "log", server.running.place).err
    server.running.stop()
    server.client.flushall()
    warning = starling("archive", "log", server.running.place, "--command", "FLUSHALL").err
    assert "are missing: the archiver has stopped" in warning


def test_a_restore_after_a_flush_names_the_cost_of_an_earlier_point(server, starling):
    server.mark()
    server.client.flushall()
    server.mark()
    restored = starling("restore", f"127.0.0.1:{server.port}", server.running.place, "--replace", "--yes")
    assert "but loses all later writes" in restored.out
