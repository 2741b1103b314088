"""Jobs and workflows of a holt cluster, over its HTTP API. The manual is docs/use/languages.md. Times are seconds.

Each call is written once, as a coroutine. AsyncClient runs it on asyncio. Client runs it on blocking sockets, in any thread.
"""

from ._client import AsyncClient, Client
from ._errors import HoltError
from ._job import Job
from ._queue import AsyncQueue, Queue
from ._worker import AsyncWorker, Worker
from ._workflow import AsyncWorkflow, Run, RunCounts, RunPage, RunState, RunStep, RunSummary, Workflow

__all__ = [
    "AsyncClient", "AsyncQueue", "AsyncWorker", "AsyncWorkflow", "Client", "HoltError", "Job", "Queue", "Run", "RunCounts", "RunPage",
    "RunState", "RunStep", "RunSummary", "Worker", "Workflow", "connect",
]

connect = Client
