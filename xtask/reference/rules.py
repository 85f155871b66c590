"""The rules of deploys, from their declaration in Rust."""

import re
import sys

import tables


def table(source: str) -> str:
    declaration = source.split("\nrules! {\n")[1].split("\n}")[0]
    rows = []
    for comment, name in re.findall(r'((?: *///.*\n)*) *\w+ = "(.+)",', declaration):
        if not comment:
            sys.exit(f"the rule {name} needs a doc comment that says what it refuses")
        rows.append([f"`{name}`", tables.prose(" ".join(comment.replace("///", "").split()))])
    return tables.table(["rule", "the deploy is refused if"], rows)
