"""Gets a pretrained model, and writes it into the folder `model` in the form that the action includes."""

import argparse
import hashlib
import json
import shutil
import sys
from pathlib import Path

import onnx
from huggingface_hub import hf_hub_download

DEFAULT_MODEL = "Xenova/all-MiniLM-L6-v2"
POOLING = "1_Pooling/config.json"
OUT = Path(__file__).parent / "model"


def file_of(model: str, name: str) -> Path:
    if Path(model).is_dir():
        path = Path(model, name)
        if not path.is_file():
            sys.exit(f"{path} is missing; a model's folder needs onnx/model.onnx and tokenizer.json")
        return path
    try:
        return Path(hf_hub_download(model, name))
    except (OSError, ValueError) as error:
        sys.exit(f"{model} is no folder, and Hugging Face did not send its {name}: {error}")


def read_vocabulary(path: Path) -> bytes:
    """Returns the pieces of words in the order of their ids, one a line."""
    tokenizer = json.loads(path.read_bytes())
    normalizer = tokenizer.get("normalizer") or {}
    is_uncased = normalizer.get("lowercase") and normalizer.get("strip_accents") is not False
    adds_cls = "[CLS]" in json.dumps(tokenizer.get("post_processor"))
    if normalizer.get("type") != "BertNormalizer" or not is_uncased or not adds_cls:
        sys.exit(f"{path} is not the tokenizer of an uncased BERT model, and src/tokens.rs implements no other")
    ids = tokenizer["model"]["vocab"]
    return "\n".join(sorted(ids, key=ids.get)).encode()


def read_pooling(model: str) -> list[str]:
    """Returns how the model combines its tokens' vectors, or nothing if it does not say."""
    try:
        path = Path(model, POOLING) if Path(model).is_dir() else Path(hf_hub_download(model, POOLING))
        config = json.loads(path.read_bytes())
    except (OSError, ValueError):
        return []
    prefix = "pooling_mode_"
    return [name.removeprefix(prefix) for name, is_on in config.items() if name.startswith(prefix) and is_on]


def check_pooling(model: str) -> None:
    modes = read_pooling(model)
    if not modes:
        print(
            f"warning: found no pooling mode in {POOLING} of {model}; "
            "check that the model uses mean pooling, or its vectors will be wrong",
            file=sys.stderr,
        )
    elif modes != ["mean_tokens"]:
        sys.exit(f"{model} pools by {' and '.join(modes)}, but src/model.rs takes the mean; choose another model")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "model", nargs="?", default=DEFAULT_MODEL, help="a name on Hugging Face, or a folder (default: %(default)s)"
    )
    model = parser.parse_args().model
    vocabulary = read_vocabulary(file_of(model, "tokenizer.json"))
    # The default is an export of a model with mean pooling.
    if model != DEFAULT_MODEL:
        check_pooling(model)
    graph = onnx.load(file_of(model, "onnx/model.onnx"))
    digest = hashlib.sha256(vocabulary)
    for tensor in graph.graph.initializer:
        digest.update(onnx.numpy_helper.to_array(tensor).tobytes())

    # onnx would append to the weights of an earlier run.
    if OUT.exists():
        shutil.rmtree(OUT)
    OUT.mkdir()
    # Each instance would have its own copy of weights that are inside the graph's file.
    onnx.save(graph, str(OUT / "graph.onnx"), save_as_external_data=True, location="weights.data")
    (OUT / "vocabulary.txt").write_bytes(vocabulary)
    (OUT / "digest.txt").write_text(digest.hexdigest()[:16])
    print(f"{model} is ready in {OUT}")


if __name__ == "__main__":
    main()
