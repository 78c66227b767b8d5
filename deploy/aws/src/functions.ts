import * as path from "node:path";
import { Aws, Duration, RemovalPolicy, Stack } from "aws-cdk-lib";
import * as autoscaling from "aws-cdk-lib/aws-autoscaling";
import type * as ec2 from "aws-cdk-lib/aws-ec2";
import * as events from "aws-cdk-lib/aws-events";
import * as targets from "aws-cdk-lib/aws-events-targets";
import * as iam from "aws-cdk-lib/aws-iam";
import * as lambda from "aws-cdk-lib/aws-lambda";
import * as logs from "aws-cdk-lib/aws-logs";
import type * as secrets from "aws-cdk-lib/aws-secretsmanager";
import * as triggers from "aws-cdk-lib/triggers";
import { Construct } from "constructs";
import { statement } from "./permissions";
import { deploy } from "./settings";

export interface FunctionsProps {
  vpc: ec2.IVpc;
  securityGroup: ec2.ISecurityGroup;
  controllers: string[];
  password: secrets.ISecret;
  servers: autoscaling.AutoScalingGroup;
  brokers: autoscaling.AutoScalingGroup;
}

/** The Lambda functions of deploy/autoscaling/aws and their triggers. */
export class Functions extends Construct {
  readonly hooks: lambda.Function;
  /** The schedule that publishes metrics every minute. */
  readonly minute: events.Rule;

  constructor(scope: Construct, id: string, private readonly p: FunctionsProps) {
    super(scope, id);
    const { servers, brokers } = p;
    const groups = { [servers.autoScalingGroupName]: { role: "server" }, [brokers.autoScalingGroupName]: { role: "broker" } };
    this.hooks = this.function("Hooks", "alluvium_autoscaling", Duration.minutes(15), { ALLUVIUM_GROUPS: Stack.of(this).toJsonString(groups) });
    // A separate policy avoids a cycle, because the function depends on the role's default policy.
    const policy = new iam.Policy(this, "HooksPolicy", {
      roles: [this.hooks.role!],
      statements: [
        statement(
          ["autoscaling:CompleteLifecycleAction", "autoscaling:RecordLifecycleActionHeartbeat", "autoscaling:SetDesiredCapacity"],
          [servers.autoScalingGroupArn, brokers.autoScalingGroupArn],
        ),
        statement(["autoscaling:DescribeAutoScalingGroups", "ec2:DescribeInstances"], ["*"]),
        statement(["lambda:InvokeFunction"], [this.hooks.functionArn]),
      ],
    });
    const lifecycle = new events.Rule(this, "Lifecycle", {
      eventPattern: {
        source: ["aws.autoscaling"],
        detailType: ["EC2 Instance-launch Lifecycle Action", "EC2 Instance-terminate Lifecycle Action"],
        detail: { AutoScalingGroupName: Object.keys(groups) },
      },
      targets: [new targets.LambdaFunction(this.hooks)],
    });
    // The lifecycle hooks are separate resources that depend on their handler. Deleting the stack
    // therefore removes them first, and does not wait for every server to drain.
    for (const [name, group, transition, defaultResult] of [
      ["ServerLaunch", servers, "LAUNCHING", "ABANDON"],
      ["ServerTerminate", servers, "TERMINATING", "CONTINUE"],
      ["BrokerLaunch", brokers, "LAUNCHING", "ABANDON"],
    ] as const) {
      new autoscaling.CfnLifecycleHook(this, name, {
        autoScalingGroupName: group.autoScalingGroupName,
        lifecycleTransition: `autoscaling:EC2_INSTANCE_${transition}`,
        heartbeatTimeout: Duration.minutes(30).toSeconds(),
        defaultResult,
      }).node.addDependency(lifecycle, policy);
    }

    const metrics = this.function("Metrics", "alluvium_metrics", Duration.seconds(55), { ALLUVIUM_CLUSTER: Aws.STACK_NAME });
    metrics.configureAsyncInvoke({ retryAttempts: 0 });
    this.minute = new events.Rule(this, "Minute", {
      schedule: events.Schedule.rate(Duration.minutes(1)),
      targets: [new targets.LambdaFunction(this.hooks), new targets.LambdaFunction(metrics)],
    });
    this.minute.node.addDependency(policy);
  }

  /** Applies documents only on stack creation, so that updates do not overwrite users' changes. */
  applyOnce(documents: object[], after: Construct[]) {
    const timeout = Duration.minutes(2);
    const handler = this.function("Apply", "alluvium_apply", timeout, { ALLUVIUM_DOCUMENTS: Stack.of(this).toJsonString(documents) });
    new triggers.Trigger(this, "Tables", { handler, timeout, executeAfter: after, executeOnHandlerChange: false });
  }

  private function(id: string, module: string, timeout: Duration, environment: Record<string, string>): lambda.Function {
    const { vpc, securityGroup, controllers, password } = this.p;
    const f = new lambda.Function(this, id, {
      runtime: lambda.Runtime.PYTHON_3_15,
      code: lambda.Code.fromAsset(path.join(deploy, "autoscaling", "aws"), { exclude: ["test_*", "__pycache__"] }),
      handler: `${module}.handler`,
      memorySize: 256,
      timeout,
      vpc,
      securityGroups: [securityGroup],
      logGroup: new logs.LogGroup(this, `${id}Log`, { retention: logs.RetentionDays.ONE_MONTH, removalPolicy: RemovalPolicy.DESTROY }),
      environment: {
        ALLUVIUM_CONTROLLERS: controllers.map((address) => `http://${address}:9000`).join(","),
        ALLUVIUM_PASSWORD_SECRET: password.secretArn,
        ...environment,
      },
    });
    f.addToRolePolicy(statement(["secretsmanager:GetSecretValue"], [password.secretArn]));
    return f;
  }
}
