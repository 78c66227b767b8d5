"""An AWS Lambda function that integrates EC2 Auto Scaling groups with an Alluvium cluster.

It handles three types of event:

- Instance-terminate lifecycle actions: it drains the instance before allowing termination, so
  that no segment replica is lost and no query fails.
- Instance-launch lifecycle actions: it puts the instance in service once it has registered.
- Scheduled events: it sets the group's desired capacity to the value from GET /v1/scale.

A drain can outlast the Lambda timeout. In that case, the function records a lifecycle heartbeat
and reinvokes itself with the same event. It also waits while no controller is reachable or no
other server can host the segments, for example while a replacement is starting. After the timeout
in TIMEOUTS, it lets the instance terminate and raises an error.

It is configured with environment variables:

ALLUVIUM_CONTROLLERS       comma-separated controller URLs
ALLUVIUM_USER              name of an administrator (default: admin)
ALLUVIUM_PASSWORD_SECRET   ARN or name of the Secrets Manager secret that contains the password
ALLUVIUM_GROUPS            JSON: {"<Auto Scaling group>": {"role": "server", "tenant": "DefaultTenant"}, ...}
"""

import base64
import datetime
import http.client
import json
import os
import time
import urllib.error
import urllib.parse
import urllib.request

# The time that an invocation reserves for reinvoking itself, and the poll interval, in seconds.
REINVOKE_MARGIN = 120
POLL_INTERVAL = 5
# The timeout of each lifecycle transition in seconds, and its result after the timeout. Lambda stops
# a function that invokes itself after about 16 invocations, which is four hours.
TIMEOUTS = {"LAUNCHING": (20 * 60, "ABANDON"), "TERMINATING": (3 * 3600, "CONTINUE")}


class ControllerError(Exception):
    """An HTTP error response from a controller."""

    def __init__(self, status, text):
        super().__init__(f"{status}: {text}")
        self.status = status


class Cluster:
    """A client of the controller HTTP API that fails over between controllers."""

    def __init__(self, urls, user, password):
        self.urls = [u.strip().rstrip("/") for u in urls.split(",") if u.strip()]
        if not self.urls:
            raise ValueError("ALLUVIUM_CONTROLLERS must list at least one controller URL")
        token = base64.b64encode(f"{user}:{password}".encode()).decode()
        self.headers = {"Authorization": "Basic " + token, "Accept": "application/json", "Content-Type": "application/json"}

    @classmethod
    def from_environment(cls):
        import boto3  # provided by the Lambda runtime

        secret = boto3.client("secretsmanager").get_secret_value(SecretId=os.environ["ALLUVIUM_PASSWORD_SECRET"])
        return cls(os.environ["ALLUVIUM_CONTROLLERS"], os.environ.get("ALLUVIUM_USER", "admin"), secret["SecretString"])

    def call(self, method, path, body=None):
        error = None
        data = None if body is None else json.dumps(body).encode()
        for url in list(self.urls):
            request = urllib.request.Request(url + path, data, self.headers, method=method)
            try:
                with urllib.request.urlopen(request, timeout=20) as response:
                    self.urls.sort(key=url.__ne__)  # try this controller first next time
                    return json.loads(response.read() or b"null")
            except urllib.error.HTTPError as e:
                error = ControllerError(e.code, e.read().decode(errors="replace"))
                if e.code < 500:
                    raise error from None
            except (OSError, http.client.HTTPException) as e:  # unreachable, or died mid-response
                error = e
        raise error

    def instance(self, role, hosts):
        """Returns the registered instance with this role whose host is in hosts, or None."""
        overview = self.call("GET", "/v1/overview")
        for instance in overview[role + "s"]:
            if instance["host"] in hosts:
                return instance
        return None

    def drain(self, instance):
        """Starts draining a server, if necessary, and returns the job ID."""
        return self.call("POST", f"/v1/instances/{urllib.parse.quote(instance)}/drain")["id"]

    def job(self, job):
        return self.call("GET", f"/v1/jobs/{urllib.parse.quote(job)}")

    def unregister(self, instance):
        """Unregisters a drained server once it stops, because its address may be reused."""
        self.call("DELETE", f"/instances/{urllib.parse.quote(instance)}")

    def desired(self, role, tenant):
        query = urllib.parse.urlencode({"role": role, "tenant": tenant})
        return self.call("GET", "/v1/scale?" + query)["groups"][0]


class Hook:
    """Handles events; aws maps "autoscaling", "ec2" and "lambda" to boto3 clients."""

    def __init__(self, cluster, groups, aws, sleep=time.sleep):
        self.cluster, self.groups, self.aws, self.sleep = cluster, groups, aws, sleep
        self.job = None  # ID of the current drain job

    def handle(self, event, context):
        kind = event.get("detail-type", "")
        if kind == "Scheduled Event":
            return [self.resize(name) for name in self.groups]
        if "Lifecycle Action" not in kind:
            raise ValueError(f"unsupported event type {kind!r}")
        detail = event["detail"]
        group = self.groups.get(detail["AutoScalingGroupName"])
        if group is None:
            raise ValueError(f"ALLUVIUM_GROUPS has no entry for {detail['AutoScalingGroupName']}")
        transition = detail["LifecycleTransition"].rpartition("_")[2]
        step = self.advance_drain if transition == "TERMINATING" else self.check_registered
        timeout, timeout_result = TIMEOUTS[transition]
        start_time = datetime.datetime.fromisoformat(event["time"].replace("Z", "+00:00")).timestamp()
        hosts = self.hosts(detail["EC2InstanceId"])
        while reason := self.poll(step, group, hosts):
            if time.time() - start_time > timeout:
                self.aws["autoscaling"].complete_lifecycle_action(LifecycleActionResult=timeout_result, **self.action(detail))
                raise TimeoutError(f"timed out waiting for {detail['EC2InstanceId']} after {timeout} s: {reason}")
            if context.get_remaining_time_in_millis() < 1000 * (REINVOKE_MARGIN + POLL_INTERVAL):
                return self.reinvoke(event, detail, context)
            self.sleep(POLL_INTERVAL)
        self.aws["autoscaling"].complete_lifecycle_action(LifecycleActionResult="CONTINUE", **self.action(detail))
        return "completed"

    @staticmethod
    def poll(step, group, hosts):
        """Polls once and returns the reason to keep waiting, or None. Raises permanent errors."""
        try:
            return step(group, hosts)
        except ControllerError as e:
            if e.status < 500 and e.status not in (404, 409):
                raise
            return str(e)
        except (OSError, http.client.HTTPException) as e:
            return f"could not reach any controller: {e}"

    def advance_drain(self, group, hosts):
        """Advances the drain of a terminating instance. Returns the reason to wait, or None."""
        if group["role"] != "server":
            return None  # other roles shut down gracefully without a drain
        instance = self.cluster.instance("server", hosts)
        if instance is None:
            return None  # the instance never registered or was already removed
        self.job = self.job or self.cluster.drain(instance["id"])
        job = self.cluster.job(self.job)
        if job["status"] in ("DONE", "FAILED", "CANCELLED"):
            self.job = None  # the next poll starts a new job
        if job["status"] != "DONE":
            return f"the drain job is {job['status']} {job.get('error', '')}"
        self.cluster.unregister(instance["id"])
        return None

    def check_registered(self, group, hosts):
        """Checks that a new instance has registered. Returns the reason to wait, or None."""
        instance = self.cluster.instance(group["role"], hosts)
        return None if instance and instance["alive"] else "the instance has not registered"

    def hosts(self, ec2_id):
        """Returns the host names and IP address under which an EC2 instance may have registered."""
        found = self.aws["ec2"].describe_instances(InstanceIds=[ec2_id])["Reservations"]
        machine = found[0]["Instances"][0] if found else {}
        names = {machine.get("PrivateIpAddress"), machine.get("PrivateDnsName")}
        names |= {n.split(".")[0] for n in names if n and not n[0].isdigit()}
        return {n for n in names if n}

    def reinvoke(self, event, detail, context):
        self.aws["autoscaling"].record_lifecycle_action_heartbeat(**self.action(detail))
        self.aws["lambda"].invoke(
            FunctionName=context.invoked_function_arn, InvocationType="Event", Payload=json.dumps(event).encode())
        return "reinvoked"

    def resize(self, name):
        group = self.groups[name]
        recommendation = self.cluster.desired(group["role"], group.get("tenant", "DefaultTenant"))
        found = self.aws["autoscaling"].describe_auto_scaling_groups(AutoScalingGroupNames=[name])["AutoScalingGroups"]
        if not found:
            raise ValueError(f"Auto Scaling group {name} does not exist")
        if any(p["ProcessName"] == "AlarmNotification" for p in found[0].get("SuspendedProcesses", [])):
            return {"group": name, "suspended": True}  # an operator or a rolling update suspended scaling
        min_size, max_size = found[0]["MinSize"], found[0]["MaxSize"]
        capacity = max(min_size, min(max_size, recommendation["desired"]))
        if capacity != found[0]["DesiredCapacity"]:
            self.aws["autoscaling"].set_desired_capacity(AutoScalingGroupName=name, DesiredCapacity=capacity, HonorCooldown=False)
        return {"group": name, "desired": capacity, "reasons": [r["text"] for r in recommendation["reasons"]]}

    @staticmethod
    def action(detail):
        return {k: detail[k] for k in ("LifecycleHookName", "AutoScalingGroupName", "LifecycleActionToken")}


def handler(event, context):
    """The entry point of the function."""
    import boto3  # provided by the Lambda runtime

    aws = {name: boto3.client(name) for name in ("autoscaling", "ec2", "lambda")}
    return Hook(Cluster.from_environment(), json.loads(os.environ["ALLUVIUM_GROUPS"]), aws).handle(event, context)
