"""Tests for what tests/parity/test_search_text.py cannot compare with RediSearch 2.10."""

# ruff: noqa: RUF001

from math import log
from random import Random

import pytest
from pyroaring import BitMap

from starling.cluster.search.fields.text import TextIndex
from starling.cluster.search.query.options import SCORERS
from starling.cluster.search.ranking import scoring
from starling.cluster.search.schema import Field, Schema
from starling.cluster.search.text import corpus, occurrences
from starling.cluster.search.text.vocabulary import stem_of
from starling.cluster.search.words import LANGUAGES, words_of
from tests.support.frames import parse_reply
from tests.support.local import Local


def indexed(*texts, schema: str = "t TEXT u TEXT") -> Local:
    local = Local()
    local.call("FT.CREATE", "i", "SCHEMA", *schema.split())
    for key, text in enumerate(texts):
        local.call("HSET", key, "t", text)
    return local


def scores(local: Local, query: str, *options: str) -> dict[int, float]:
    reply = local.raw("FT.SEARCH", "i", query, "NOCONTENT", "WITHSCORES", "DIALECT", 2, *options)
    _count, *items = (each.text for each in parse_reply(reply).children)
    return dict(zip(map(int, items[::2]), map(float, items[1::2]), strict=True))


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (b"One,two_2\tx\ny \0z", [b"one", b"two_2", b"x", b"y", b"z"]),
        (b"a\\-b\r\nc\\\nd\\\te\0f\x7fg", [b"a-b", b"c", b"d", b"e", b"f", b"g"]),
        (rb"a\-b c\\ d\ e f\\\.g \H", [b"a-b", b"c\\", b"d e", b"f\\.g", b"h"]),
        (b"A\xff\xc3\x84 \1 \\", [b"a\xff\xc3\xa4"]),
    ],
)
def test_words(text, words):
    assert words_of(text) == words


def test_every_language_has_a_stemmer():
    assert all(stem_of(b"words", language) for language in LANGUAGES)
    assert stem_of(b"lichamelijk", "dutch") == b"licham"


def test_case_is_folded_beyond_ascii():
    local = indexed("ÉCOLE Привет", "ecole")
    assert all([*scores(local, query)] == [0] for query in ("école", "ПРИВ*", "%прЮвет%"))


@pytest.mark.parametrize(
    ("language", "spellings", "other"),
    [
        ("english", ["οδός", "ΟΔΟΣ", "Οδος", "ΟΔΌΣ"], "οδόν"),
        ("greek", ["προϊόν", "ΠΡΟΪΟΝ"], "προς"),
        ("german", ["Straße", "STRASSE", "STRAẞE"], "Strase"),
        ("english", ["İzmir", "izmir", "IZMIR", "İZMİR".lower()], "ezmir"),
        ("english", ["Diyarbakır", "DİYARBAKIR"], "Diyar"),
        ("turkish", ["ılık", "ILIK", "Ilık"], "İLİK"),
        ("turkish", ["ilik", "İLİK", "I\u0307lik"], "ILIK"),
    ],
)
def test_all_cases_of_a_word_match(language, spellings, other):
    local = Local()
    local.call("FT.CREATE", "i", "LANGUAGE", language, "SCHEMA", "t", "TEXT", "NOSTEM")
    for key, text in enumerate([*spellings, other]):
        local.call("HSET", key, "t", f"{text} end")
    for word in spellings:
        for query in (word, f"{word}*", f'"{word} end"'):
            assert sorted(scores(local, query)) == [*range(len(spellings))], query


def test_stopwords_are_folded_too():
    local = Local()
    local.call("FT.CREATE", "i", "STOPWORDS", 1, "daß", "SCHEMA", "t", "TEXT")
    local.call("HSET", 0, "t", "sagt DASS er")
    assert scores(local, '"sagt er"') == scores(local, '"sagt daß er"') != {}


def test_tags_match_in_any_case_and_are_shown_in_lower_case():
    local = indexed("Straße", "STRASSE", "οδος", "ΟΔΟΣ", "İzmir", "izmir", "strasst", schema="t TAG")
    for first, tag in enumerate(["strasse", "Οδος", "İZMİR"]):
        assert sorted(scores(local, f"@t:{{{tag}}}")) == [2 * first, 2 * first + 1]
    assert local.call("FT.TAGVALS", "i", "t")[1:] == [each.encode() for each in ("strasst", "straße", "οδος")]


def test_only_indexempty_finds_an_empty_text():
    assert [*scores(indexed("", " ", "the", "x", schema="t TEXT INDEXEMPTY"), '@t:""')] == [0]


def test_a_phrase_needs_each_word_in_its_own_field():
    local = indexed("very good", "very very good", "good very")
    local.call("HSET", 2, "u", "so very good")
    assert [*scores(local, '"very very"')] == [1]
    assert sorted(scores(local, '@t:"very good"')) == [0, 1]
    assert sorted(scores(local, "@t:(ve* go*)=>{$slop:0;$inorder:true}")) == [0, 1]


def test_the_default_scorer_is_okapi_bm25():
    local = indexed("fox fox dog", "cat")
    expected = log(2) * 2 * 2.2 / (2 + 1.2 * (0.25 + 0.75 * 3 / 2))
    assert scores(local, "fox") == scores(local, "fo*") == pytest.approx({0: expected})
    assert scores(local, "(fox)=>{$weight:3}") == pytest.approx({0: 3 * expected})


@pytest.mark.slow
def test_scores_do_not_depend_on_earlier_versions():
    rng, aged, texts = Random(1), indexed(), [""] * 8
    for number in range(1500):
        words = ["run", "runs", "fox", f"w{number // 50}ings", f"run{number}"]
        key = number % 8
        texts[key] = " ".join(rng.choices(words, k=rng.randint(1, 6)))
        aged.call("HSET", key, "t", texts[key])
        if number % 500 == 499:
            fresh = indexed(*texts)
            for query in ("running fox", "ru*", "*", '"run fox"', words[3]):
                for scorer in SCORERS:
                    assert scores(aged, query, "SCORER", scorer) == scores(fresh, query, "SCORER", scorer)
        elif key == 0:
            scores(aged, "fox", "SCORER", "TFIDF")


def test_sweeps_keep_memory_bounded():
    fields = (Field(b"t", b"t", "TEXT"), Field(b"u", b"u", "TEXT"))
    parts, sizes = [*map(TextIndex(Schema(b"i", False, fields)).field_index, fields)], set()
    for number in range(5):
        for part in parts:
            part.add(0, [b"a%dbings shared shares" % number])
        for part in parts:
            list(part.sweep(BitMap([0])))
        sizes.add(sum(part.memory_bytes() for part in parts))
    assert len(sizes) == 1


def test_a_long_text_lets_signal_handlers_run(monkeypatch):
    calls = []
    monkeypatch.setattr(corpus, "handle_signals", lambda: calls.append(None))
    local = indexed(("x" * 50 + "\\ tail ") * 10_000 + "last words")
    assert scores(local, '"last words"')
    assert not scores(local, "tail")
    assert len(calls) > 8


def test_a_query_has_a_limit_on_all_its_words(monkeypatch):
    monkeypatch.setattr(occurrences, "MAX_QUERY_WORDS", 3)
    assert b"more than 3 words" in indexed("aa1 aa2 bb1 bb2").raw("FT.SEARCH", "i", "aa* bb*", "WITHSCORES")


@pytest.mark.parametrize("scorer", SCORERS[:5])
def test_a_weight_applies_to_stemmed_words(scorer):
    local = indexed("medical", "cancers", "other")
    plain = scores(local, "~@t:(other | medical | cancers)", "SCORER", scorer)
    query = "~@t:(other | medical=>{$weight:3.4} | cancers=>{$weight:5})"
    assert all(plain.values())
    assert scores(local, query, "SCORER", scorer) == pytest.approx(
        {0: 3.4 * plain[0], 1: 5 * plain[1], 2: plain[2]}
    )


@pytest.mark.parametrize("first", [(1 << 15) - 2, (1 << 16) - 2])
def test_results_do_not_depend_on_the_size_of_word_numbers(first):
    texts = ["red foxes run far", "far red red run", "run red foxes"]
    small, large = indexed(*texts), indexed()
    stems = large.server.search.find(b"i").contents.text.vocabulary.stems
    stems += [None] * (first - len(stems))
    for key, text in enumerate(texts):
        large.call("HSET", key, "t", text)
    for query in ("fox far", '"foxes run"', '"run far"', "(red far)=>{$slop:1}", "ru*"):
        for scorer in SCORERS:
            assert scores(large, query, "SCORER", scorer) == scores(small, query, "SCORER", scorer) != {}


@pytest.mark.slow
@pytest.mark.parametrize("weight", [1, 3])
def test_a_page_is_the_start_of_the_whole_ranking(weight, monkeypatch):
    rng, local = Random(weight), indexed(schema=f"t TEXT u TEXT WEIGHT {weight} g TAG")
    words = ["run", "runs", "running", "fox", "red", *(f"w{number}" for number in range(40))]
    for number in range(900):
        body, title = (" ".join(rng.choices(words, k=rng.randint(0, most))) for most in (20, 3))
        local.call("HSET", rng.randrange(400), "t", body, "u", title, "g", number % 3)
    others = ("*", "ru*", "w1*", "red fox", "red|fox", "@u:fox", "fox ~red", "fox -red", "@g:{0|1} w3")
    for query in (*words, *others, "fo*", "@u:r*", "ru*|w2*", "ru* red", "(fox)=>{$weight:5}|@g:{1}"):
        request = ("FT.SEARCH", "i", query, "NOCONTENT", "WITHSCORES", "LIMIT", 0)
        whole = local.call(*request, 400)
        with monkeypatch.context() as patch:
            patch.setattr(scoring, "BLOCK_IDS", 50)
            patch.setattr(scoring, "_IDS_PER_WORD", 0)
            for count in (1, 3, 10):
                assert local.call(*request, count) == whole[: 1 + 2 * count], query
