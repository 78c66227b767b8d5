import assert from "node:assert/strict";
import * as fs from "node:fs";
import * as os from "node:os";
import * as path from "node:path";
import { after, test } from "node:test";
import { App } from "aws-cdk-lib";
import { Match, Template } from "aws-cdk-lib/assertions";
import { deploy, settingsOf } from "./settings";
import { AlluviumStack } from "./stack";

const scratch = fs.mkdtempSync(path.join(os.tmpdir(), "alluvium-cdk-"));
after(() => fs.rmSync(scratch, { recursive: true }));

/** Creates a file with an ELF header for the given architecture. */
function program(machine: number): string {
  const header = Buffer.alloc(64);
  header.write("\x7fELF", "latin1");
  header.writeUInt16LE(machine, 18);
  const name = path.join(scratch, `program-${machine}`);
  fs.writeFileSync(name, header);
  return name;
}

const settings = (given: Record<string, unknown>) => settingsOf((key) => ({ binary: program(0x3e), ...given } as Record<string, unknown>)[key]);

/** Template.fromStack also rejects dependency cycles. */
function synth(given: Record<string, unknown>) {
  const { context } = JSON.parse(fs.readFileSync(path.join(deploy, "aws", "cdk.json"), "utf8"));
  const stack = new AlluviumStack(new App({ context, outdir: fs.mkdtempSync(path.join(scratch, "out")) }), "Alluvium", settings(given));
  return { stack, template: Template.fromStack(stack) };
}

const { stack, template } = synth({});
const docs = fs.readFileSync(path.join(deploy, "..", "docs", "operations", "aws.md"), "utf8");

function all(type: string, prefix = "", t = template): [string, any][] {
  const found = Object.entries(t.findResources(`AWS::${type}`)).filter(([id]) => id.startsWith(prefix));
  assert.ok(found.length, `no ${type} ${prefix}`);
  return found;
}

const statements = (prefix: string, t = template) => all("IAM::Policy", prefix, t).flatMap(([, p]) => p.Properties.PolicyDocument.Statement);
const groups = ["Controller0", "Controller1", "Controller2", "Servers", "Minions", "Brokers"];

test("parameter and outputs are those of the sample", () => {
  const pattern = new RegExp(template.toJSON().Parameters.IpAddress.AllowedPattern);
  assert.deepEqual(["203.0.113.7/32", "203.0.113.7", "0.0.0.0/0"].map((a) => pattern.test(a)), [true, false, false]);
  template.hasOutput("ControllerDNSUrl", { Value: { "Fn::GetAtt": [Match.stringLikeRegexp("Controller"), "DNSName"] } });
  template.hasOutput("BrokerDNSUrl", { Value: { "Fn::GetAtt": [Match.stringLikeRegexp("Broker"), "DNSName"] } });
  template.hasResourceProperties("AWS::Kinesis::Stream", { Name: "pinot-stream" });
});

test("only IpAddress comes in from outside", () => {
  const rules = [
    ...all("EC2::SecurityGroup").filter(([id]) => !id.startsWith("VpcKinesis")).flatMap(([, g]) => g.Properties.SecurityGroupIngress ?? []),
    ...all("EC2::SecurityGroupIngress").map(([, r]) => r.Properties),
  ].filter((r) => !r.SourceSecurityGroupId);
  assert.deepEqual(rules.map((r) => [r.FromPort, r.CidrIp]), [80, 80, 5433].map((port) => [port, { Ref: "IpAddress" }]));
  for (const [, g] of all("AutoScaling::AutoScalingGroup")) assert.doesNotMatch(JSON.stringify(g.Properties.VPCZoneIdentifier), /Public/);
});

test("controllers have a zone each, with their disk and address, and are protected", () => {
  const zones = [0, 1, 2].map((i) => {
    const group = all("AutoScaling::AutoScalingGroup", `Controller${i}`)[0][1].Properties;
    assert.deepEqual([group.MaxSize, group.HealthCheckType], ["1", "EC2"]);
    assert.deepEqual(group.VPCZoneIdentifier, [all("EC2::NetworkInterface", `Place${i}`)[0][1].Properties.SubnetId]);
    const zone = all("EC2::Subnet", group.VPCZoneIdentifier[0].Ref)[0][1].Properties.AvailabilityZone;
    assert.deepEqual(all("EC2::Volume", `Place${i}`)[0][1].Properties.AvailabilityZone, zone);
    assert.equal(all("EC2::LaunchTemplate", `Controller${i}`)[0][1].Properties.LaunchTemplateData.DisableApiTermination, true);
    return JSON.stringify(zone);
  });
  assert.equal(new Set(zones).size, 3);
  assert.ok(stack.terminationProtection);
});

test("an upgrade takes one machine at a time: controllers, servers, minions, brokers", () => {
  const found = groups.map((name) => all("AutoScaling::AutoScalingGroup", name)[0]);
  found.forEach(([id, g], i) => {
    const { MaxBatchSize, WaitOnResourceSignals, SuspendProcesses } = g.UpdatePolicy.AutoScalingRollingUpdate;
    assert.deepEqual([MaxBatchSize, WaitOnResourceSignals, g.Properties.DesiredCapacity], [1, true, undefined], id);
    assert.ok(SuspendProcesses.includes("AlarmNotification"), "by which the hooks know of the upgrade");
    assert.ok(i === 0 || g.DependsOn.includes(found[i - 1][0]), id);
  });
});

test("hooks exist only while somebody answers them", () => {
  template.hasResourceProperties("AWS::AutoScaling::LifecycleHook", {
    AutoScalingGroupName: { Ref: Match.stringLikeRegexp("^Servers") }, LifecycleTransition: "autoscaling:EC2_INSTANCE_TERMINATING",
  });
  for (const [id, hook] of all("AutoScaling::LifecycleHook")) {
    assert.ok(hook.DependsOn.includes(all("Events::Rule", "FunctionsLifecycle")[0][0]), id);
    assert.ok(hook.Properties.HeartbeatTimeout > all("Lambda::Function", "FunctionsHooks")[0][1].Properties.Timeout, id);
  }
});

test("roles may do no more than they must", () => {
  // These actions do not support resource-level permissions.
  const anywhere = /^(ssm:UpdateInstanceInformation|ssmmessages:\w+|\w+:Describe\w+)$/;
  for (const s of statements("")) {
    for (const action of [s.Action].flat()) {
      assert.doesNotMatch(action, /\*/);
      if ([s.Resource].flat().includes("*")) assert.match(action, anywhere);
    }
  }
  for (const name of groups) {
    const text = JSON.stringify(statements(name));
    assert.equal(all("IAM::Role", name)[0][1].Properties.ManagedPolicyArns, undefined);
    assert.equal(text.includes("kinesis:"), name === "Servers", name);
    assert.equal(text.includes("AdminPassword"), name.startsWith("Controller"), name);
    assert.equal(text.includes("deep-store/*"), name !== "Brokers", name);
    assert.ok(!text.includes("sts:AssumeRole"), name);
  }
});

test("brokers can upload writes, and do nothing else in the deep store", () => {
  const grants = statements("Brokers").flatMap((s) =>
    [...JSON.stringify(s.Resource).matchAll(/deep-store[^"]*/g)].flatMap(([objects]) => [s.Action].flat().map((action) => `${action} ${objects}`)),
  );
  assert.deepEqual(grants.sort(), ["s3:AbortMultipartUpload deep-store/writes/*", "s3:GetObject deep-store/clusters/*", "s3:PutObject deep-store/writes/*"]);
  // Without ListBucket, S3 reports a marker that the leader has yet to write as access denied, which is not retried.
  const actions = statements("Brokers").flatMap((s) => s.Action);
  for (const action of ["s3:ListBucket", "kms:GenerateDataKey", "kms:Decrypt"]) assert.ok(actions.includes(action), action);
});

test("data is encrypted and outlives the stack", () => {
  for (const type of ["S3::Bucket", "KMS::Key", "SecretsManager::Secret"]) template.allResources(`AWS::${type}`, { DeletionPolicy: "Retain" });
  template.allResources("AWS::EC2::Volume", { DeletionPolicy: "Snapshot", Properties: Match.objectLike({ Encrypted: true }) });
  assert.match(JSON.stringify(all("S3::Bucket")[0][1].Properties.BucketEncryption), /aws:kms/);
  for (const [id, t] of all("EC2::LaunchTemplate")) {
    const { BlockDeviceMappings, MetadataOptions, UserData } = t.Properties.LaunchTemplateData;
    assert.deepEqual([BlockDeviceMappings[0].Ebs.Encrypted, MetadataOptions.HttpTokens], [true, "required"], id);
    assert.ok(JSON.stringify(UserData).length < 12_000, `${id}: user data has 16 kB`);
    assert.doesNotMatch(JSON.stringify(UserData), /resolve:secretsmanager/, id);
  }
});

test("alarms look at what is measured, and the page explains them and the settings", () => {
  const measured = fs.readFileSync(path.join(deploy, "autoscaling", "aws", "alluvium_metrics.py"), "utf8");
  for (const [id, { Properties: alarm }] of all("CloudWatch::Alarm")) {
    if (alarm.Namespace === "Alluvium") assert.ok(measured.includes(`"${alarm.MetricName}":`), id);
    assert.ok(docs.includes(`| \`${alarm.AlarmDescription.split(" ")[4]}\` |`), id);
    assert.equal(alarm.AlarmActions.length, 1, id);
  }
  for (const key of Object.keys(settings({}))) assert.ok(key === "arm" || docs.includes(`\`${key}\``), key);
});

test("settings take effect", () => {
  const stream = "arn:aws:kinesis:eu-west-1:111122223333:stream/orders";
  const role = "arn:aws:iam::111122223333:role/reader";
  const cluster = "arn:aws:kafka:eu-west-1:111122223333:cluster/shop/1-2";
  const others = {
    topicArns: `${cluster.replace(":cluster", ":topic")}/orders`,
    bucketArns: "arn:aws:s3:::drop",
    queueArns: "arn:aws:sqs:eu-west-1:111122223333:drop",
    keyArns: "arn:aws:kms:eu-west-1:111122223333:key/k",
  };
  const { template: t } = synth({
    ...others,
    binary: program(0xb7), sample: "false", internal: "true", streamArns: stream, roleArns: [role], minServers: "4", glueSchemaRegistry: "true",
    certificateArn: "arn:aws:acm:eu-west-1:111122223333:certificate/a",
  });
  t.resourceCountIs("AWS::Kinesis::Stream", 0);
  t.allResourcesProperties("AWS::ElasticLoadBalancingV2::LoadBalancer", { Scheme: "internal" });
  assert.deepEqual(all("ElasticLoadBalancingV2::Listener", "", t).map(([, l]) => `${l.Properties.Protocol} ${l.Properties.Port}`), ["HTTPS 443", "TLS 443", "TCP 5433"]);
  assert.equal(all("EC2::LaunchTemplate", "Servers", t)[0][1].Properties.LaunchTemplateData.InstanceType, "r7g.xlarge");
  assert.match(Object.keys(t.toJSON().Parameters).join(), /arm64/);
  assert.equal(all("AutoScaling::AutoScalingGroup", "Servers", t)[0][1].Properties.MinSize, "4");
  const arns = [stream, `${stream}/consumer/alluvium-*`, role, cluster, ...Object.values(others)];
  for (const arn of arns) assert.ok(JSON.stringify(statements("Servers", t)).includes(`"${arn}"`), arn);
  for (const name of groups) assert.equal(JSON.stringify(statements(name, t)).includes("glue:GetSchemaVersion"), name === "Servers", name);
});

test("wrong settings are named", () => {
  assert.throws(() => settings({ minServers: "many" }), /minServers must be a positive integer/);
  assert.throws(() => settings({ minBrokers: 6 }), /maxBrokers must be greater than minBrokers/);
  assert.throws(() => settings({ binary: path.join(scratch, "none") }), /make release/);
  assert.throws(() => settings({ binary: __filename }), /not a Linux executable/);
});
