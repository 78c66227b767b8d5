import * as fs from "node:fs";
import * as path from "node:path";
import { Aws, Duration, Stack } from "aws-cdk-lib";
import * as autoscaling from "aws-cdk-lib/aws-autoscaling";
import * as ec2 from "aws-cdk-lib/aws-ec2";
import * as iam from "aws-cdk-lib/aws-iam";
import type * as logs from "aws-cdk-lib/aws-logs";
import type * as assets from "aws-cdk-lib/aws-s3-assets";
import type * as secrets from "aws-cdk-lib/aws-secretsmanager";
import { Construct } from "constructs";
import { statement } from "./permissions";
import { deploy } from "./settings";

/** Settings shared by all instances of a cluster. */
export interface Machines {
  vpc: ec2.IVpc;
  securityGroup: ec2.ISecurityGroup;
  binary: assets.Asset;
  arm: boolean;
  logGroup: logs.ILogGroup;
}

export interface GroupProps extends Machines {
  role: "controller" | "broker" | "server" | "minion";
  instanceType: string;
  diskGiB: number;
  min: number;
  max: number;
  subnets: ec2.ISubnet[];
  /** The role's config file. $address and $zone expand to the instance's values. */
  config: Record<string, string>;
  /** Secrets, keyed by environment variable name. */
  secrets: Record<string, secrets.ISecret>;
  permissions: iam.PolicyStatement[];
  /** Calls to boot.sh functions that run before Alluvium starts. */
  steps?: string[];
}

/** Permissions for Session Manager, which replaces SSH. The AWS managed policy would also expose every SSM parameter in the account. */
const shell = [
  "ssm:UpdateInstanceInformation",
  ...["CreateControlChannel", "CreateDataChannel", "OpenControlChannel", "OpenDataChannel"].map((a) => `ssmmessages:${a}`),
];

/** An Auto Scaling group for one role. Updates replace one instance at a time and wait for its readiness. */
export class Group extends Construct {
  readonly group: autoscaling.AutoScalingGroup;

  constructor(scope: Construct, id: string, p: GroupProps) {
    super(scope, id);
    const role = new iam.Role(this, "Role", { assumedBy: new iam.ServicePrincipal("ec2.amazonaws.com") });
    for (const s of [
      ...p.permissions,
      statement(["s3:GetObject"], [p.binary.bucket.arnForObjects(p.binary.s3ObjectKey)]),
      statement(["secretsmanager:GetSecretValue"], Object.values(p.secrets).map((s) => s.secretArn)),
      statement(["cloudformation:SignalResource"], [Aws.STACK_ID]),
      statement(["logs:CreateLogStream", "logs:DescribeLogStreams", "logs:PutLogEvents"], [p.logGroup.logGroupArn]),
      statement(shell, ["*"]),
    ]) {
      role.addToPrincipalPolicy(s);
    }

    const userData = ec2.UserData.forLinux();
    const launchTemplate = new ec2.LaunchTemplate(this, "Template", {
      role,
      userData,
      securityGroup: p.securityGroup,
      instanceType: new ec2.InstanceType(p.instanceType),
      machineImage: ec2.MachineImage.latestAmazonLinux2023({ cpuType: p.arm ? ec2.AmazonLinuxCpuType.ARM_64 : ec2.AmazonLinuxCpuType.X86_64 }),
      requireImdsv2: true,
      // Prevents manual termination. Auto Scaling can still terminate the instance.
      disableApiTermination: p.role === "controller",
      blockDevices: [
        { deviceName: "/dev/xvda", volume: ec2.BlockDeviceVolume.ebs(p.diskGiB, { volumeType: ec2.EbsDeviceVolumeType.GP3, encrypted: true }) },
      ],
    });
    const patience = Duration.minutes(30);
    this.group = new autoscaling.AutoScalingGroup(this, "Group", {
      vpc: p.vpc,
      vpcSubnets: { subnets: p.subnets },
      launchTemplate,
      minCapacity: p.min,
      maxCapacity: p.max,
      // Brokers are stateless and safe to replace. Losing quorum makes every controller unready,
      // which must not trigger their replacement.
      healthChecks:
        p.role === "broker"
          ? autoscaling.HealthChecks.withAdditionalChecks({ additionalTypes: [autoscaling.AdditionalHealthCheckType.ELB], gracePeriod: Duration.minutes(5) })
          : autoscaling.HealthChecks.ec2(),
      signals: autoscaling.Signals.waitForMinCapacity({ timeout: patience }),
      updatePolicy: autoscaling.UpdatePolicy.rollingUpdate({ maxBatchSize: 1, minInstancesInService: Math.min(p.min, p.max - 1), pauseTime: patience }),
    });
    this.group.node.addDependency(role);
    userData.addCommands(...script(p, Stack.of(this).getLogicalId(this.group.node.defaultChild as autoscaling.CfnAutoScalingGroup)));
  }
}

function script(p: GroupProps, logicalId: string): string[] {
  const read = (...name: string[]) => fs.readFileSync(path.join(deploy, ...name), "utf8").trimEnd();
  const unit = `alluvium-${p.role}.service`;
  return [
    // Strip comments: user data is limited to 16 kB, and changing it replaces every instance.
    read("aws", "boot.sh").replace(/^ *#.*\n| # .*$/gm, ""),
    `export AWS_REGION=${Aws.REGION} AWS_PAGER=`,
    `begin ${Aws.STACK_NAME} ${logicalId}`,
    `fetch_binary ${p.binary.s3ObjectUrl}`,
    ...Object.entries(p.secrets).map(([name, secret]) => `fetch_secret ${name} ${secret.secretArn}`),
    ...(p.steps ?? []),
    `cat > /etc/alluvium/${p.role}.yaml << END`,
    ...Object.entries({ "advertise-host": "$address", pool: "$zone", ...p.config }).map(([key, value]) => `${key}: "${value}"`),
    "END",
    `cat > /etc/systemd/system/${unit} << 'END'`,
    read("systemd", unit),
    "END",
    `start ${p.role} ${p.logGroup.logGroupName}`,
  ];
}
