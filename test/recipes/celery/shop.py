"""shop.py BROKER TOPIC sends a task for each line of its input. With a FILE after these, it is the worker, and pays into that."""
import sys

from celery import Celery

broker, topic, *ledger = sys.argv[1:]
app = Celery("shop", broker="confluentkafka://" + broker)
app.conf.update(task_default_queue=topic, worker_enable_remote_control=False, broker_transport_options={"wait_time_seconds": 1})


@app.task(name="pay")
def pay(number):
    with open(ledger[0], "a") as file:
        print(number, file=file)


@app.task(name="charge", bind=True)
def charge(self, number):
    # The last task goes round so often that it ends behind all others.
    retries = 3 if number == "last" else 1 if number.endswith("1") else 0
    if self.request.retries < retries:
        raise self.retry(countdown=0)
    if number.endswith("2"):
        raise self.replace(pay.s(number))
    pay(number)


if ledger:
    app.worker_main(["worker", "-P", "solo", "--without-gossip", "--without-mingle", "--without-heartbeat"])
else:
    for line in sys.stdin:
        charge.apply_async((line.strip(),), task_id="pay-" + line.strip())
