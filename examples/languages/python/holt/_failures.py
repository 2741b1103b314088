"""The failed attempts of one request, and the error that they add up to."""

from ._errors import HoltError
from ._hosts import Host
from ._http import Address


def is_unconnected(error: HoltError) -> bool:
    return error.code == "unreachable" and error.status == 0


class Failures:
    def __init__(self) -> None:
        self._errors: dict[tuple[Host, Address | None], HoltError] = {}  # A name that cannot be resolved has no address.
        self.may_have_run = False

    def add(self, host: Host, address: Address | None, error: HoltError) -> None:
        self._errors[host, address] = error
        self.may_have_run |= error.code == "unknown" or error.status in (500, 502, 504)

    def is_untrusted(self, host: Host) -> bool:
        """Whether each address of a host that took a connection has shown a certificate that is not trusted."""
        return {error.code for (each, _), error in self._errors.items() if each is host and not is_unconnected(error)} == {"tls"}

    def summary(self, last: HoltError) -> HoltError:
        reasons = "; ".join(f"{host.label(address)}: {error}" for (host, address), error in self._errors.items())
        if self.may_have_run:
            return HoltError("unknown", f"no member has confirmed the request, which may have been done ({reasons})")
        refusals = (each for each in (last, *self._errors.values()) if each.status and each.code != "unreachable")
        return HoltError(next(refusals, last).code, f"no member has taken the request ({reasons})")

    def distrust(self) -> HoltError:
        return self.summary(next(error for error in self._errors.values() if error.code == "tls"))
