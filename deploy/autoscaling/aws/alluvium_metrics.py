"""An AWS Lambda function that publishes Alluvium metrics to CloudWatch. Invoke it every minute.

It logs one line in the CloudWatch embedded metric format, so publishing requires only permission
to write logs. The line also lists the current problems, to help diagnose an alarm. It uses the
settings of alluvium_autoscaling, plus ALLUVIUM_CLUSTER, the value of the Cluster dimension.
"""

import concurrent.futures
import http.client
import json
import os
import re
import time
import urllib.request

from alluvium_autoscaling import Cluster

UNITS = {
    "ControllersAlive": "Count", "BrokersAlive": "Count", "ServersAlive": "Count", "MinionsAlive": "Count",
    "Problems": "Count", "DiskUsed": "Percent", "Lag": "Seconds", "RowsPerSecond": "Count/Second",
    "UploadsPending": "Count", "LossHorizon": "Seconds",
}


def scrape(address):
    """Returns a server's metrics, or an empty string on failure. ServersAlive reports outages."""
    try:
        with urllib.request.urlopen(f"http://{address}/metrics", timeout=5) as response:
            return response.read().decode()
    except (OSError, http.client.HTTPException):
        return ""


def values(name, text):
    """Returns the values of a metric, excluding -1, which means unknown."""
    return [v for v in map(float, re.findall(rf"^{name}(?:{{.*}})? (\S+)$", text, re.M)) if v >= 0]


def loss_horizons(text):
    """Returns the loss horizon (seconds until unread records expire) of each partition that lags by
    more than a minute on one server.

    Partitions without lag are excluded because their horizon equals the stream's retention,
    which may be short. The alert AlluviumUnreadRecordsExpiring in deploy/prometheus has the same
    condition.
    """
    def by_labels(name):
        return {labels: float(value) for labels, value in re.findall(rf"^{name}({{.*}}) (\S+)$", text, re.M)}

    lag = by_labels("alluvium_server_consumer_lag_seconds")
    return [horizon for labels, horizon in by_labels("alluvium_server_consumer_loss_horizon_seconds").items()
            if horizon >= 0 and lag.get(labels, -1) > 60]


def measure(cluster):
    """Returns the known metric values and a list of problems."""
    overview = cluster.call("GET", "/v1/overview")
    alive = {role: [i for i in overview[role] if i["alive"]] for role in ("controllers", "brokers", "servers", "minions")}
    tables = overview["tables"]
    problems = [t["problem"] for t in tables if t["problem"]]
    # Dead instances affect only the *Alive metrics, because instances removed by scale-in also
    # appear dead.
    problems += [f"{i['id']}: {part}: {state}" for group in alive.values() for i in group
                 for part, state in (i["health"] or {}).items() if state != "ok" and not part.startswith("instance ")]
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        scrapes = list(pool.map(scrape, [s["httpAddr"] for s in alive["servers"]]))
    metric_values = {role.capitalize() + "Alive": len(group) for role, group in alive.items()} | {
        "Problems": len(problems),
        "DiskUsed": max((100 * s["diskUsedBytes"] / s["diskTotalBytes"] for s in alive["servers"] if s["diskTotalBytes"]), default=None),
        "Lag": max((t["lagMillis"] / 1000 for t in tables if t["lagMillis"] >= 0), default=None),
        "RowsPerSecond": sum(max(t["rowsPerSecond"], 0) for t in tables),
        "UploadsPending": max(values("alluvium_server_uploads_pending", "".join(scrapes)), default=None),
        "LossHorizon": min((horizon for text in scrapes for horizon in loss_horizons(text)), default=None),
    }
    return {name: value for name, value in metric_values.items() if value is not None}, problems


def handler(event, context):
    """The entry point of the function. If no controller responds, it fails and the missing data triggers an alarm."""
    metric_values, problems = measure(Cluster.from_environment())
    metrics = [{"Name": name, "Unit": UNITS[name]} for name in metric_values]
    print(json.dumps({
        "_aws": {"Timestamp": int(1000 * time.time()),
                 "CloudWatchMetrics": [{"Namespace": "Alluvium", "Dimensions": [["Cluster"]], "Metrics": metrics}]},
        "Cluster": os.environ["ALLUVIUM_CLUSTER"], "unwell": problems[:50], **metric_values}))
