"""The library's error, and what the refusal of a member means."""

import json


class HoltError(Exception):
    """`code` is one of holt's error codes, or "failed" for a job or run; `status` is that of HTTP, or 0 if no member has refused it.

    `may_have_run` is true if a member has said that the handler of a call has run, or can still run, or that an expired job may have run.
    `reason` is "expired" if a job has failed because it expired.
    `full_queue` is set with the code "full" if that queue's option max_jobs has refused the write, and not the cluster's quota.
    """

    __module__ = "holt"
    may_have_run = False
    reason: str | None = None
    full_queue: str | None = None

    def __init__(self, code: str, message: str, status: int = 0) -> None:
        super().__init__(code, message, status)
        self.code, self.message, self.status = code, message, status

    def __str__(self) -> str:
        return self.message


def refusal(status: int, text: bytes) -> HoltError:
    try:
        answer = json.loads(text)
        code, message = answer.get("code"), answer["error"]
    except (ValueError, KeyError, AttributeError):
        answer = {}
        code, message = None, f"the answer, with status {status}, is not one of holt's API"
    if status == 401:
        message += "; check the `token` of connect(), or HOLT_TOKEN"
    elif status == 413 and not code:
        code, message = "too_large", message + "; send less, or raise the member's max_body_bytes"
    elif status < 500 and status not in (408, 429) and not code:
        code, message = "invalid", message + "; check the URL, and that the member runs with --api"
    error = HoltError(code or "unreachable", message, status)
    error.may_have_run = answer.get("may_have_run") is True
    error.full_queue = answer.get("full_queue")
    return error


def is_transient(error: HoltError) -> bool:
    return error.code == "unreachable" or (error.status in (0, 500, 503, 504) and error.code not in ("tls", "wrong_version"))
