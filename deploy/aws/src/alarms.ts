import { Aws, Duration } from "aws-cdk-lib";
import * as cloudwatch from "aws-cdk-lib/aws-cloudwatch";
import * as actions from "aws-cdk-lib/aws-cloudwatch-actions";
import type * as elb from "aws-cdk-lib/aws-elasticloadbalancingv2";
import type * as lambda from "aws-cdk-lib/aws-lambda";
import * as sns from "aws-cdk-lib/aws-sns";
import { Construct } from "constructs";
import type { Settings } from "./settings";

const period = Duration.minutes(1);

/** Returns a metric published by alluvium_metrics.py. */
function figure(metricName: string, statistic: "Minimum" | "Maximum") {
  return new cloudwatch.Metric({ namespace: "Alluvium", metricName, dimensionsMap: { Cluster: Aws.STACK_NAME }, statistic, period });
}

/** CloudWatch alarms and a dashboard that shows them. docs/operations/aws.md explains each alarm. */
export class Alarms extends Construct {
  readonly topic = new sns.Topic(this, "Topic");
  private readonly widgets: cloudwatch.IWidget[] = [];

  constructor(scope: Construct, id: string, s: Settings, brokers: elb.NetworkTargetGroup, hooks: lambda.IFunction) {
    super(scope, id);
    // No metrics are published without controllers. Only this alarm fires on missing data.
    this.add("ControllerMissing", figure("ControllersAlive", "Minimum"), "<", 3, 10, cloudwatch.TreatMissingData.BREACHING);
    this.add("ServerMissing", figure("ServersAlive", "Minimum"), "<", s.minServers, 10);
    this.add("MinionMissing", figure("MinionsAlive", "Minimum"), "<", 1, 30);
    this.add("NoBroker", brokers.metrics.healthyHostCount({ statistic: "Maximum", period }), "<", 1, 2);
    this.add("Unwell", figure("Problems", "Maximum"), ">", 0, 10);
    this.add("DiskFills", figure("DiskUsed", "Maximum"), ">", 80, 10);
    this.add("RowsLate", figure("Lag", "Maximum"), ">", 300, 10);
    this.add("DataLossNear", figure("LossHorizon", "Minimum"), "<", 3600, 5);
    this.add("UploadsPending", figure("UploadsPending", "Maximum"), ">", 10, 30);
    this.add("HooksFail", hooks.metricErrors({ period }), ">", 0, 5);
    const graph = (title: string, metric: cloudwatch.IMetric) => new cloudwatch.GraphWidget({ title, left: [metric] });
    new cloudwatch.Dashboard(this, "Dashboard").addWidgets(
      graph("Ingestion rate (rows/s)", figure("RowsPerSecond", "Maximum")),
      graph("Brokers", figure("BrokersAlive", "Minimum")),
      ...this.widgets,
    );
  }

  private add(name: string, metric: cloudwatch.IMetric, when: "<" | ">", threshold: number, minutes: number, silence = cloudwatch.TreatMissingData.NOT_BREACHING) {
    const { LESS_THAN_THRESHOLD, GREATER_THAN_THRESHOLD } = cloudwatch.ComparisonOperator;
    const alarm = new cloudwatch.Alarm(this, name, {
      alarmName: `${Aws.STACK_NAME}-${name}`,
      alarmDescription: `For troubleshooting steps, see ${name} in the Alluvium documentation (docs/operations/aws.md).`,
      metric,
      comparisonOperator: when === "<" ? LESS_THAN_THRESHOLD : GREATER_THAN_THRESHOLD,
      threshold,
      evaluationPeriods: minutes,
      treatMissingData: silence,
    });
    alarm.addAlarmAction(new actions.SnsAction(this.topic));
    this.widgets.push(new cloudwatch.AlarmWidget({ title: name, alarm }));
  }
}
