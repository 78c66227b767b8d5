"""Tests of the function against a running cluster, with fake AWS clients.

ALLUVIUM_CONTROLLERS and ALLUVIUM_ADMIN_PASSWORD identify the cluster. The tests drain one
server, so the cluster needs more servers than the highest replication factor of its
tables. Run with: python3 -m unittest
"""

import http.server
import json
import os
import threading
import time
import unittest

from alluvium_autoscaling import Cluster, Hook, ControllerError

GROUP = "servers"


class Context:
    """A Lambda context whose remaining time is counted in polls."""

    invoked_function_arn = "arn:of:this"

    def __init__(self, polls):
        self.polls = polls

    def get_remaining_time_in_millis(self):
        self.polls -= 1
        return 0 if self.polls < 0 else 10**6


class AWS:
    """Records calls to the autoscaling, ec2 and lambda clients."""

    def __init__(self, host, capacity=3, suspended=()):
        self.host, self.capacity, self.calls = host, capacity, []
        self.suspended = [{"ProcessName": name} for name in suspended]

    def describe_instances(self, InstanceIds):
        return {"Reservations": [{"Instances": [{"PrivateIpAddress": self.host, "PrivateDnsName": "ip-x.internal"}]}]}

    def describe_auto_scaling_groups(self, AutoScalingGroupNames):
        return {"AutoScalingGroups": [{"MinSize": 1, "MaxSize": 9, "DesiredCapacity": self.capacity, "SuspendedProcesses": self.suspended}]}

    def __getattr__(self, name):
        return lambda **args: self.calls.append((name, args))


START_TIME = time.time()


def lifecycle(kind, age=0):
    at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(START_TIME - age))
    return {"detail-type": f"EC2 Instance-{kind.lower()} Lifecycle Action", "time": at, "detail": {
        "LifecycleHookName": "hook", "AutoScalingGroupName": GROUP, "LifecycleActionToken": "token", "EC2InstanceId": "i-1",
        "LifecycleTransition": "autoscaling:EC2_INSTANCE_" + ("TERMINATING" if kind == "Terminate" else "LAUNCHING")}}


class CrashingController(http.server.BaseHTTPRequestHandler):
    """A controller that dies during a request."""

    def do_GET(self):
        self.close_connection = True


class HealthyController(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'"here"')

    def log_message(self, *args):
        pass


class FailoverTest(unittest.TestCase):
    def test_fails_over_to_next_controller(self):
        urls = []
        for handler in (CrashingController, HealthyController):
            server = http.server.HTTPServer(("127.0.0.1", 0), handler)
            thread = threading.Thread(target=server.serve_forever)
            thread.start()
            for cleanup in (server.server_close, thread.join, server.shutdown):  # cleanups run in reverse order
                self.addCleanup(cleanup)
            urls.append(f"http://127.0.0.1:{server.server_port}")
        self.assertEqual(Cluster(",".join(urls), "admin", "x").call("GET", "/"), "here")


class ScriptedCluster(Cluster):
    """Controllers that return scripted responses to all requests except the overview."""

    def __init__(self, *responses):
        self.responses, self.requests = list(responses), []

    def call(self, method, path, body=None):
        if path == "/v1/overview":
            return {"servers": [{"id": "s", "host": "h", "alive": True}]}
        self.requests.append(f"{method} {path}")
        response = self.responses.pop(0)
        if isinstance(response, Exception):
            raise response
        return response


class RetryTest(unittest.TestCase):
    def handle(self, cluster, event, host="h", **kwargs):
        self.aws = AWS(host, **kwargs)
        clients = {name: self.aws for name in ("autoscaling", "ec2", "lambda")}
        return Hook(cluster, {GROUP: {"role": "server"}}, clients, sleep=lambda _: None).handle(event, Context(100))

    def results(self):
        return [args["LifecycleActionResult"] for _, args in self.aws.calls]

    def test_drain_retries_transient_errors(self):
        cluster = ScriptedCluster(ControllerError(409, "no other server"), OSError(), {"id": "1"}, {"status": "FAILED"},
                           {"id": "2"}, ControllerError(503, "no leader"), {"status": "RUNNING"}, {"status": "DONE"}, None)
        self.assertEqual(self.handle(cluster, lifecycle("Terminate")), "completed")
        self.assertEqual(cluster.requests[-2:], ["GET /v1/jobs/2", "DELETE /instances/s"])

    def test_wrong_password_does_not_complete_action(self):
        with self.assertRaises(ControllerError):
            self.handle(ScriptedCluster(ControllerError(401, "who?")), lifecycle("Terminate"))
        self.assertEqual(self.results(), [])

    def test_timeout(self):
        with self.assertRaisesRegex(TimeoutError, "no other server"):
            self.handle(ScriptedCluster(ControllerError(409, "no other server")), lifecycle("Terminate", age=4 * 3600))
        self.assertEqual(self.results(), ["CONTINUE"])
        with self.assertRaisesRegex(TimeoutError, "not registered"):
            self.handle(ScriptedCluster(), lifecycle("Launch", age=3600), host="other")
        self.assertEqual(self.results(), ["ABANDON"])

    def test_no_resize_during_rolling_update(self):
        self.handle(ScriptedCluster({"groups": [{"desired": 5, "reasons": []}]}), {"detail-type": "Scheduled Event"}, suspended=["AlarmNotification"])
        self.assertEqual(self.aws.calls, [])


class LiveClusterTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(os.environ["ALLUVIUM_CONTROLLERS"], "admin", os.environ["ALLUVIUM_ADMIN_PASSWORD"])
        self.host = self.cluster.call("GET", "/v1/overview")["servers"][0]["host"]

    def hook(self, aws):
        clients = {name: aws for name in ("autoscaling", "ec2", "lambda")}
        return Hook(self.cluster, {GROUP: {"role": "server", "tenant": "DefaultTenant"}}, clients)

    def test_launch(self):
        aws = AWS(self.host)
        self.assertEqual(self.hook(aws).handle(lifecycle("Launch"), Context(100)), "completed")
        self.assertEqual([name for name, _ in aws.calls], ["complete_lifecycle_action"])

    def test_launch_reinvokes(self):
        aws = AWS("192.0.2.1")  # a host that never registers with the cluster
        self.assertEqual(self.hook(aws).handle(lifecycle("Launch"), Context(0)), "reinvoked")
        self.assertEqual([name for name, _ in aws.calls], ["record_lifecycle_action_heartbeat", "invoke"])
        self.assertEqual(json.loads(aws.calls[1][1]["Payload"]), lifecycle("Launch"))

    def test_resize(self):
        recommendation = self.cluster.desired("server", "DefaultTenant")
        aws = AWS(self.host, capacity=recommendation["desired"] + 1)
        self.assertEqual(self.hook(aws).handle({"detail-type": "Scheduled Event"}, Context(1))[0]["desired"], recommendation["desired"])
        self.assertEqual(aws.calls, [("set_desired_capacity", {
            "AutoScalingGroupName": GROUP, "DesiredCapacity": recommendation["desired"], "HonorCooldown": False})])

    def test_terminate(self):
        aws = AWS(self.host)
        self.assertEqual(self.hook(aws).handle(lifecycle("Terminate"), Context(100)), "completed")
        self.assertEqual(aws.calls[-1][0], "complete_lifecycle_action")
        server = self.cluster.instance("server", {self.host})
        tables = self.cluster.call("GET", "/tables")["tables"]
        for name in tables:
            for table in self.cluster.call("GET", f"/segments/{name}/servers"):
                self.assertNotIn(server["id"], table["serverToSegmentsMap"])

    def test_rejects_unsupported_event(self):
        with self.assertRaisesRegex(ValueError, "unsupported event type"):
            self.hook(AWS(self.host)).handle({"detail-type": "Else"}, Context(1))


if __name__ == "__main__":
    unittest.main()
