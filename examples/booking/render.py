"""Renders the ticket of each booking. Its arguments are the URLs of members; by default those of topology.lua."""
import sys
import holt

def render(job):
    seats = ", ".join(passenger["seat"] for passenger in job.body["passengers"])
    print(f"renders the ticket of {job.body['booking']}", flush=True)
    return f"Ticket {job.body['booking']} for {seats}"

client = holt.connect(sys.argv[1:] or [f"http://127.0.0.1:{port}" for port in (8081, 8082, 8083)])
worker = client.queue("tickets").work(render)
print("waits for tickets to render", flush=True)
worker.wait()
