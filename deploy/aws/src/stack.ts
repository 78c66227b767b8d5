import { CfnOutput, CfnParameter, Duration, Fn, RemovalPolicy, Stack, Tags } from "aws-cdk-lib";
import * as ec2 from "aws-cdk-lib/aws-ec2";
import type * as iam from "aws-cdk-lib/aws-iam";
import * as kinesis from "aws-cdk-lib/aws-kinesis";
import * as kms from "aws-cdk-lib/aws-kms";
import * as logs from "aws-cdk-lib/aws-logs";
import * as s3 from "aws-cdk-lib/aws-s3";
import * as assets from "aws-cdk-lib/aws-s3-assets";
import * as secrets from "aws-cdk-lib/aws-secretsmanager";
import type { Construct, IDependable } from "constructs";
import { Alarms } from "./alarms";
import { Balancers } from "./balancers";
import { Functions } from "./functions";
import { Group, type Machines } from "./group";
import { allow } from "./permissions";
import { clusterTag, Place } from "./place";
import { sampleDocuments, sampleStream } from "./sample";
import type { Settings } from "./settings";

const dataDir = "/var/lib/alluvium";
/** Bucket prefixes: one for the deep store, and one for COPY and Iceberg. */
const [deepStore, files] = ["deep-store", "files"];
/** The ports for traffic between nodes. */
const rolePorts = [ec2.Port.tcpRange(9000, 9002), ec2.Port.tcpRange(8097, 8099), ec2.Port.tcp(5433), ec2.Port.tcp(9514)];

/** A cluster across three availability zones, with its supporting resources. */
export class AlluviumStack extends Stack {
  private readonly key: kms.Key;
  private readonly bucket: s3.Bucket;
  private readonly secret: secrets.Secret;
  private readonly password: secrets.Secret;
  private readonly machines: Machines;
  private readonly places: Place[];

  constructor(scope: Construct, id: string, private readonly s: Settings) {
    super(scope, id, { description: "Alluvium, a real-time OLAP database", terminationProtection: true });
    Tags.of(this).add(clusterTag, this.stackName);
    const clients = new CfnParameter(this, "IpAddress", {
      description: "The IP address that is allowed to access the console and the brokers, such as 203.0.113.7/32",
      allowedPattern: String.raw`^(\d{1,3}\.){3}\d{1,3}/32$`,
      constraintDescription: "must be a single IPv4 address followed by /32",
    });

    // Bucket, key and secrets outlive the stack: together they are the backup.
    this.key = new kms.Key(this, "Key", { enableKeyRotation: true, removalPolicy: RemovalPolicy.RETAIN });
    this.bucket = this.makeBucket();
    this.secret = this.makeSecret("ClusterSecret");
    this.password = this.makeSecret("AdminPassword");
    const stream = s.sample
      ? new kinesis.Stream(this, "Stream", {
          streamName: sampleStream, streamMode: kinesis.StreamMode.ON_DEMAND, encryption: kinesis.StreamEncryption.MANAGED, removalPolicy: RemovalPolicy.DESTROY,
        })
      : undefined;

    this.machines = this.makeNetwork();
    const { vpc, securityGroup, logGroup } = this.machines;
    this.places = vpc.privateSubnets.map((subnet, i) => new Place(this, `Place${i}`, subnet, securityGroup));
    const controllers = this.places.map((place, i) => this.makeController(place, i));
    const servers = this.makeServers([...s.streamArns, ...(stream ? [stream.streamArn] : [])]);
    const minions = this.makeMinions();
    const brokers = this.makeBrokers();
    // CloudFormation updates resources in dependency order, which enforces the upgrade order.
    let before: IDependable[] = [vpc, securityGroup];
    for (const group of [...controllers, servers, minions, brokers]) {
      group.node.addDependency(...before);
      before = [group.group];
    }

    const balancers = new Balancers(this, "Balancers", { vpc, securityGroup, clients: clients.valueAsString, settings: s });
    balancers.attach(controllers.map((c) => c.group), brokers.group);
    const functions = this.makeFunctions(servers, brokers);
    if (stream) functions.applyOnce(sampleDocuments, [stream, brokers]);
    const alarms = new Alarms(this, "Alarms", s, balancers.brokerHTTP, functions.hooks);
    alarms.node.addDependency(functions.minute);

    for (const [name, value, description] of [
      ["ControllerDNSUrl", balancers.controller.loadBalancerDnsName, "DNS name of the console and the controller API"],
      ["BrokerDNSUrl", balancers.broker.loadBalancerDnsName, "DNS name for queries over HTTP and the PostgreSQL protocol (port 5433)"],
      ["AdminPasswordArn", this.password.secretArn, "ARN of the secret that contains the admin password"],
      ["BucketName", this.bucket.bucketName, `S3 bucket for the deep store (${deepStore}/) and your own files (${files}/)`],
      ["VpcId", vpc.vpcId, "ID of the VPC, for connecting MSK and clients in AWS"],
      ["LogGroupName", logGroup.logGroupName, "CloudWatch log group for all nodes"],
      ["AlarmTopicArn", alarms.topic.topicArn, "SNS topic for alarms; subscribe to it to receive notifications"],
    ]) {
      new CfnOutput(this, name, { value, description });
    }
  }

  /** A region-agnostic stack defaults to two zones, which would put two of the three Raft voters in one zone. */
  override get availabilityZones(): string[] {
    return [0, 1, 2].map((i) => Fn.select(i, Fn.getAzs()));
  }

  private makeBucket(): s3.Bucket {
    return new s3.Bucket(this, "Bucket", {
      encryptionKey: this.key,
      bucketKeyEnabled: true,
      blockPublicAccess: s3.BlockPublicAccess.BLOCK_ALL,
      enforceSSL: true,
      // No role may delete object versions, so deletes and overwrites are recoverable for a week.
      versioned: true,
      lifecycleRules: [
        { noncurrentVersionExpiration: Duration.days(7), expiredObjectDeleteMarker: true, abortIncompleteMultipartUploadAfter: Duration.days(1) },
      ],
      removalPolicy: RemovalPolicy.RETAIN,
    });
  }

  private makeSecret(id: string): secrets.Secret {
    return new secrets.Secret(this, id, { generateSecretString: { passwordLength: 40, excludePunctuation: true }, removalPolicy: RemovalPolicy.RETAIN });
  }

  private makeNetwork(): Machines {
    const vpc = new ec2.Vpc(this, "Vpc", { maxAzs: 3, natGateways: this.s.natGateways });
    // Data bypasses the NAT gateway, which charges per byte and may be a single point of failure.
    vpc.addGatewayEndpoint("S3", { service: ec2.GatewayVpcEndpointAwsService.S3 });
    vpc.addInterfaceEndpoint("Kinesis", { service: ec2.InterfaceVpcEndpointAwsService.KINESIS_STREAMS });
    const securityGroup = new ec2.SecurityGroup(this, "Machines", { vpc });
    for (const port of rolePorts) securityGroup.addIngressRule(securityGroup, port);
    return {
      vpc,
      securityGroup,
      binary: new assets.Asset(this, "Binary", { path: this.s.binary }),
      arm: this.s.arm,
      logGroup: new logs.LogGroup(this, "Log", { retention: logs.RetentionDays.ONE_MONTH }),
    };
  }

  /** Grants access to bucket prefixes. Without ListBucket, S3 returns 403 instead of 404 for a missing object. */
  private useBucket(...folders: string[]): iam.PolicyStatement[] {
    return [
      ...allow("ListBucket", [this.bucket.bucketArn]),
      ...allow("UseObjects", folders.map((f) => this.bucket.arnForObjects(`${f}/*`))),
      ...allow("UseKey", [this.key.keyArn, ...this.s.keyArns], { StringLike: { "kms:ViaService": ["s3", "kinesis", "sqs"].map((s) => `${s}.*.amazonaws.com`) } }),
      ...allow("ReadFiles", this.s.bucketArns.flatMap((arn) => [arn, `${arn}/*`])),
      ...allow("AssumeRoles", this.s.roleArns),
    ];
  }

  private get storage() {
    return { "data-dir": dataDir, "deep-store": this.bucket.s3UrlForObject(deepStore) };
  }

  /** Returns the settings shared by all roles except controllers. */
  private follower(config: Record<string, string>) {
    return {
      ...this.machines,
      subnets: this.machines.vpc.privateSubnets,
      secrets: { ALLUVIUM_CLUSTER_SECRET: this.secret },
      config: { controllers: this.places.map((p) => `${p.address}:9002`).join(","), ...config },
    };
  }

  private makeController(place: Place, i: number): Group {
    return new Group(this, `Controller${i}`, {
      ...this.machines,
      role: "controller", instanceType: this.s.controllerType, diskGiB: 20, min: 1, max: 1,
      subnets: [place.subnet],
      secrets: { ALLUVIUM_CLUSTER_SECRET: this.secret, ALLUVIUM_ADMIN_PASSWORD: this.password },
      permissions: [...this.useBucket(deepStore, files), ...place.permissions],
      steps: [place.step],
      config: {
        ...this.storage,
        "controller-addr": "0.0.0.0:9000",
        "raft-addr": "0.0.0.0:9001",
        "controller-grpc-addr": "0.0.0.0:9002",
        peers: this.places.map(({ address: a }) => `Controller_${a}_9000=${a}:9001=${a}:9002`).join(","),
        "forget-after": "5m",
      },
    });
  }

  private makeServers(streams: string[]): Group {
    const { serverType, serverDiskGiB, minServers, maxServers, topicArns, queueArns } = this.s;
    return new Group(this, "Servers", {
      ...this.follower({ ...this.storage, "server-addr": "0.0.0.0:8098", "server-http-addr": "0.0.0.0:8097", "drain-time": "30s" }),
      role: "server", instanceType: serverType, diskGiB: serverDiskGiB, min: minServers, max: maxServers,
      permissions: [
        ...this.useBucket(deepStore, files),
        ...allow("ReadStreams", streams),
        ...allow("FanOut", streams.flatMap((arn) => [arn, `${arn}/consumer/alluvium-*`])),
        ...allow("ReadTopics", topicArns.flatMap((arn) => [arn.replace(/:topic(\/[^/]+\/[^/]+).*/, ":cluster$1"), arn])),
        ...allow("ReadQueues", queueArns),
        ...allow("ReadSchemas", this.s.glueSchemaRegistry ? ["*"] : []), // A lookup by version ID has no resource ARN.
      ],
    });
  }

  private makeMinions(): Group {
    return new Group(this, "Minions", {
      ...this.follower({ ...this.storage, "minion-addr": "0.0.0.0:9514" }),
      role: "minion", instanceType: this.s.minionType, diskGiB: 100, min: 1, max: 1,
      permissions: this.useBucket(deepStore, files),
    });
  }

  private makeBrokers(): Group {
    const { brokerType, minBrokers, maxBrokers } = this.s;
    return new Group(this, "Brokers", {
      ...this.follower({
        "broker-addr": "0.0.0.0:8099",
        "pg-addr": "0.0.0.0:5433",
        "tls-dir": dataDir,
        "require-tls": "true",
        "spill-dir": `${dataDir}/spill`, // /tmp is a tmpfs on Amazon Linux
        "leave-time": "25s", // two failed load balancer health checks
        "drain-time": "10s",
      }),
      role: "broker", instanceType: brokerType, diskGiB: 100, min: minBrokers, max: maxBrokers,
      // Brokers upload large writes, but can neither read rows from the deep store nor delete objects from it.
      permissions: [
        ...this.useBucket(files),
        ...allow("UploadWrites", [this.bucket.arnForObjects(`${deepStore}/writes/*`)]),
        ...allow("ReadClusterMarker", [this.bucket.arnForObjects(`${deepStore}/clusters/*`)]),
      ],
    });
  }

  private makeFunctions(servers: Group, brokers: Group): Functions {
    const { vpc, securityGroup: machines } = this.machines;
    const securityGroup = new ec2.SecurityGroup(this, "Callers", { vpc });
    for (const port of [9000, 8097]) machines.addIngressRule(securityGroup, ec2.Port.tcp(port));
    const controllers = this.places.map((p) => p.address);
    return new Functions(this, "Functions", { vpc, securityGroup, controllers, password: this.password, servers: servers.group, brokers: brokers.group });
  }
}
