"""Jobs, workflows, maps and emitters of a holt cluster, over its HTTP API. The manual is docs/use/languages.md. Times are seconds.

Each call is written once, as a coroutine. AsyncClient runs it on asyncio. Client runs it on blocking sockets, in any thread.
"""

from ._client import AsyncClient, Client
from ._declarations import QueueOptions
from ._emitter import AsyncEmitter, Emitter, NodeFailure, Published, Subscriber
from ._errors import HoltError
from ._job import Job
from ._job_info import JobCounts, JobInfo, JobPage, JobState, NewJob, Receipt
from ._map import AsyncMap, Map, MapEntry, MapPage
from ._queue import AsyncQueue, Queue
from ._worker import AsyncWorker, Worker
from ._workflow import AsyncWorkflow, Run, RunCounts, RunPage, RunState, RunStep, RunSummary, Workflow

__all__ = [
    "AsyncClient", "AsyncEmitter", "AsyncMap", "AsyncQueue", "AsyncWorker", "AsyncWorkflow", "Client", "Emitter", "HoltError", "Job",
    "JobCounts", "JobInfo", "JobPage", "JobState", "Map", "MapEntry", "MapPage", "NewJob", "NodeFailure", "Published", "Queue",
    "QueueOptions", "Receipt", "Run", "RunCounts", "RunPage", "RunState", "RunStep", "RunSummary", "Subscriber", "Worker", "Workflow",
    "connect",
]

connect = Client
