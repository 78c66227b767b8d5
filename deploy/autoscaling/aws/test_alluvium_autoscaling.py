"""Tests of the function against a running cluster, with AWS's side faked.

ALLUVIUM_CONTROLLERS and ALLUVIUM_ADMIN_PASSWORD name the cluster; its servers must have
more than one copy of nothing, or be more than its tables' replication. The test drains one
of them. Run with: python3 -m unittest
"""

import http.server
import json
import os
import threading
import time
import unittest

from alluvium_autoscaling import Cluster, Hook, Refused

GROUP = "servers"


class Context:
    """A Lambda context whose remaining time is counted in polls."""

    invoked_function_arn = "arn:of:this"

    def __init__(self, looks):
        self.looks = looks

    def get_remaining_time_in_millis(self):
        self.looks -= 1
        return 0 if self.looks < 0 else 10**6


class AWS:
    """Records the calls of the clients autoscaling, ec2 and lambda."""

    def __init__(self, host, capacity=3, suspended=()):
        self.host, self.capacity, self.calls = host, capacity, []
        self.suspended = [{"ProcessName": name} for name in suspended]

    def describe_instances(self, InstanceIds):
        return {"Reservations": [{"Instances": [{"PrivateIpAddress": self.host, "PrivateDnsName": "ip-x.internal"}]}]}

    def describe_auto_scaling_groups(self, AutoScalingGroupNames):
        return {"AutoScalingGroups": [{"MinSize": 1, "MaxSize": 9, "DesiredCapacity": self.capacity, "SuspendedProcesses": self.suspended}]}

    def __getattr__(self, name):
        return lambda **args: self.calls.append((name, args))


BEGAN = time.time()


def lifecycle(kind, age=0):
    at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(BEGAN - age))
    return {"detail-type": f"EC2 Instance-{kind.lower()} Lifecycle Action", "time": at, "detail": {
        "LifecycleHookName": "hook", "AutoScalingGroupName": GROUP, "LifecycleActionToken": "token", "EC2InstanceId": "i-1",
        "LifecycleTransition": "autoscaling:EC2_INSTANCE_" + ("TERMINATING" if kind == "Terminate" else "LAUNCHING")}}


class Restarting(http.server.BaseHTTPRequestHandler):
    """A controller that dies during a request."""

    def do_GET(self):
        self.close_connection = True


class Answering(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'"here"')

    def log_message(self, *args):
        pass


class Controllers(unittest.TestCase):
    def test_another_is_asked(self):
        urls = []
        for handler in (Restarting, Answering):
            server = http.server.HTTPServer(("127.0.0.1", 0), handler)
            thread = threading.Thread(target=server.serve_forever)
            thread.start()
            for end in (server.server_close, thread.join, server.shutdown):  # cleanups run in reverse order
                self.addCleanup(end)
            urls.append(f"http://127.0.0.1:{server.server_port}")
        self.assertEqual(Cluster(",".join(urls), "admin", "x").call("GET", "/"), "here")


class Scripted(Cluster):
    """Controllers that return scripted responses to all requests except the overview."""

    def __init__(self, *answers):
        self.answers, self.asked = list(answers), []

    def call(self, method, path, body=None):
        if path == "/v1/overview":
            return {"servers": [{"id": "s", "host": "h", "alive": True}]}
        self.asked.append(f"{method} {path}")
        answer = self.answers.pop(0)
        if isinstance(answer, Exception):
            raise answer
        return answer


class Waiting(unittest.TestCase):
    def handle(self, cluster, event, host="h", **more):
        self.aws = AWS(host, **more)
        clients = {name: self.aws for name in ("autoscaling", "ec2", "lambda")}
        return Hook(cluster, {GROUP: {"role": "server"}}, clients, sleep=lambda _: None).handle(event, Context(100))

    def results(self):
        return [args["LifecycleActionResult"] for _, args in self.aws.calls]

    def test_drain_outlasts_what_passes(self):
        cluster = Scripted(Refused(409, "no other server"), OSError(), {"id": "1"}, {"status": "FAILED"},
                           {"id": "2"}, Refused(503, "no leader"), {"status": "RUNNING"}, {"status": "DONE"}, None)
        self.assertEqual(self.handle(cluster, lifecycle("Terminate")), "completed")
        self.assertEqual(cluster.asked[-2:], ["GET /v1/jobs/2", "DELETE /instances/s"])

    def test_wrong_password_lets_nobody_go(self):
        with self.assertRaises(Refused):
            self.handle(Scripted(Refused(401, "who?")), lifecycle("Terminate"))
        self.assertEqual(self.results(), [])

    def test_patience_ends(self):
        with self.assertRaisesRegex(TimeoutError, "no other server"):
            self.handle(Scripted(Refused(409, "no other server")), lifecycle("Terminate", age=4 * 3600))
        self.assertEqual(self.results(), ["CONTINUE"])
        with self.assertRaisesRegex(TimeoutError, "not registered"):
            self.handle(Scripted(), lifecycle("Launch", age=3600), host="other")
        self.assertEqual(self.results(), ["ABANDON"])

    def test_size_stays_during_a_rolling_update(self):
        self.handle(Scripted({"groups": [{"desired": 5, "reasons": []}]}), {"detail-type": "Scheduled Event"}, suspended=["AlarmNotification"])
        self.assertEqual(self.aws.calls, [])


class Hooks(unittest.TestCase):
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

    def test_launch_goes_on_later(self):
        aws = AWS("192.0.2.1")  # it never registers
        self.assertEqual(self.hook(aws).handle(lifecycle("Launch"), Context(0)), "reinvoked")
        self.assertEqual([name for name, _ in aws.calls], ["record_lifecycle_action_heartbeat", "invoke"])
        self.assertEqual(json.loads(aws.calls[1][1]["Payload"]), lifecycle("Launch"))

    def test_size(self):
        advice = self.cluster.desired("server", "DefaultTenant")
        aws = AWS(self.host, capacity=advice["desired"] + 1)
        self.assertEqual(self.hook(aws).handle({"detail-type": "Scheduled Event"}, Context(1))[0]["desired"], advice["desired"])
        self.assertEqual(aws.calls, [("set_desired_capacity", {
            "AutoScalingGroupName": GROUP, "DesiredCapacity": advice["desired"], "HonorCooldown": False})])

    def test_terminate(self):
        aws = AWS(self.host)
        self.assertEqual(self.hook(aws).handle(lifecycle("Terminate"), Context(100)), "completed")
        self.assertEqual(aws.calls[-1][0], "complete_lifecycle_action")
        server = self.cluster.instance("server", {self.host})
        placed = self.cluster.call("GET", "/tables")["tables"]
        for name in placed:
            for table in self.cluster.call("GET", f"/segments/{name}/servers"):
                self.assertNotIn(server["id"], table["serverToSegmentsMap"])

    def test_faults_are_named(self):
        with self.assertRaisesRegex(ValueError, "unsupported event type"):
            self.hook(AWS(self.host)).handle({"detail-type": "Else"}, Context(1))


if __name__ == "__main__":
    unittest.main()
