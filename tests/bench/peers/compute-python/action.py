"""The workloads in Stead. The benchmark makes a project of this file."""

from stead import Action, ActionContext

from . import work
from .proto.app import Checksum, Start, Work


class Worker(Action, Work):
    def nothing(self, ctx: ActionContext, request: Start) -> Checksum:
        return Checksum(value=1)

    def statistics(self, ctx: ActionContext, request: Start) -> Checksum:
        return Checksum(value=work.statistics())

    def sorting(self, ctx: ActionContext, request: Start) -> Checksum:
        return Checksum(value=work.sorting())

    def pricing(self, ctx: ActionContext, request: Start) -> Checksum:
        return Checksum(value=work.pricing())

    def markdown(self, ctx: ActionContext, request: Start) -> Checksum:
        return Checksum(value=work.markdown())

    def similarity(self, ctx: ActionContext, request: Start) -> Checksum:
        return Checksum(value=work.similarity())
