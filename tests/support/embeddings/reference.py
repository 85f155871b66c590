"""Embeds each argument with onnxruntime on one thread, from the model's original files. Prints the results as JSON."""

import json
import sys
import time

import numpy
import onnxruntime
from huggingface_hub import hf_hub_download
from tokenizers import Tokenizer, Truncation

MODEL = "Xenova/all-MiniLM-L6-v2"
TOKENS_MAX = 256
WARM_UP_RUNS = 2
TIMED_RUNS = 5

definition = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json"))
definition.padding = None
definition.truncation = Truncation(TOKENS_MAX)
tokenizer = definition.compile()
options = onnxruntime.SessionOptions()
options.intra_op_num_threads = 1
session = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx"), options)


def embed(text: str) -> dict[str, object]:
    ids = numpy.array([tokenizer.encode(text).ids])
    inputs = {"input_ids": ids, "attention_mask": numpy.ones_like(ids), "token_type_ids": numpy.zeros_like(ids)}
    [vectors] = session.run(["last_hidden_state"], inputs)
    mean = vectors[0].mean(axis=0)
    return {"vector": (mean / numpy.linalg.norm(mean)).tolist(), "tokens": ids.size}


def measure(text: str) -> dict[str, object]:
    for _ in range(WARM_UP_RUNS):
        embed(text)
    start = time.thread_time()
    for _ in range(TIMED_RUNS):
        embedding = embed(text)
    ms = (time.thread_time() - start) * 1000 / TIMED_RUNS
    return {**embedding, "ms": ms, "version": onnxruntime.__version__}


print(json.dumps([measure(text) for text in sys.argv[1:]]))
