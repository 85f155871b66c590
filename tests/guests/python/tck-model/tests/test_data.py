"""A scenario answers as a host does: the end-to-end tests have the same cases."""

import json
from pathlib import Path

import pytest
from stead import Code
from stead.testing import scenario
from tck_model import Article
from tck_model.proto.stead.tck.v1.data import DataRequest, DataResponse

CASES = json.loads((Path(__file__).parents[3] / "tck-model/tests/data.json").read_bytes())


@pytest.mark.parametrize("name", CASES)
def test_replicated_data(name: str) -> None:
    article = scenario(Article, name)
    for steps, expected in CASES[name]:
        outcome = article.when(Article.process, DataRequest(steps=steps.split("; ")))
        if isinstance(expected, str):
            outcome.then_rejected(Code[expected.upper()])
        else:
            outcome.then_reply(DataResponse(results=json.dumps(expected)))
