import { Duration } from "aws-cdk-lib";
import type * as autoscaling from "aws-cdk-lib/aws-autoscaling";
import * as ec2 from "aws-cdk-lib/aws-ec2";
import * as elb from "aws-cdk-lib/aws-elasticloadbalancingv2";
import { Construct } from "constructs";
import type { Settings } from "./settings";

const readiness = { path: "/health/readiness", interval: Duration.seconds(10), healthyThresholdCount: 2, unhealthyThresholdCount: 2 };

export interface BalancersProps {
  vpc: ec2.IVpc;
  /** The security group of the instances. */
  securityGroup: ec2.ISecurityGroup;
  /** The address range that may connect. */
  clients: string;
  settings: Settings;
}

/**
 * The controller and broker load balancers. The broker load balancer uses TCP, so one host name
 * serves both HTTP and PostgreSQL.
 */
export class Balancers extends Construct {
  readonly controller: elb.ApplicationLoadBalancer;
  readonly broker: elb.NetworkLoadBalancer;
  readonly brokerHTTP: elb.NetworkTargetGroup;
  private readonly controllerHTTP: elb.ApplicationTargetGroup;
  private readonly brokerPG: elb.NetworkTargetGroup;

  constructor(scope: Construct, id: string, { vpc, securityGroup, clients, settings }: BalancersProps) {
    super(scope, id);
    const certificates = settings.certificateArn ? [elb.ListenerCertificate.fromArn(settings.certificateArn)] : undefined;
    const port = certificates ? 443 : 80;
    const sslPolicy = certificates && elb.SslPolicy.RECOMMENDED_TLS;
    const internetFacing = !settings.internal;
    const door = (name: string, ports: [outside: number, inside: number][]) => {
      const group = new ec2.SecurityGroup(this, name, { vpc, allowAllOutbound: false });
      for (const [outside, inside] of ports) {
        group.addIngressRule(ec2.Peer.ipv4(clients), ec2.Port.tcp(outside), "IpAddress");
        if (settings.internal) group.addIngressRule(ec2.Peer.ipv4(vpc.vpcCidrBlock), ec2.Port.tcp(outside), "the VPC");
        group.connections.allowTo(securityGroup, ec2.Port.tcp(inside));
      }
      return group;
    };

    this.controller = new elb.ApplicationLoadBalancer(this, "Controller", {
      vpc,
      internetFacing,
      securityGroup: door("ControllerDoor", [[port, 9000]]),
      dropInvalidHeaderFields: true,
      // Long enough for console queries, but below the nodes' six-minute idle timeout.
      idleTimeout: Duration.minutes(5),
    });
    const deregistrationDelay = Duration.seconds(60);
    this.controllerHTTP = new elb.ApplicationTargetGroup(this, "ControllerHTTP", {
      vpc, port: 9000, protocol: elb.ApplicationProtocol.HTTP, targetType: elb.TargetType.INSTANCE, healthCheck: readiness, deregistrationDelay,
    });
    this.controller.addListener("HTTP", { port, certificates, sslPolicy, open: false, defaultTargetGroups: [this.controllerHTTP] });

    this.broker = new elb.NetworkLoadBalancer(this, "Broker", {
      vpc, internetFacing, crossZoneEnabled: true, securityGroups: [door("BrokerDoor", [[port, 8099], [5433, 5433]])],
    });
    const brokers = (name: string, inside: number) =>
      new elb.NetworkTargetGroup(this, name, {
        vpc, port: inside, targetType: elb.TargetType.INSTANCE, deregistrationDelay, connectionTermination: true,
        healthCheck: { ...readiness, protocol: elb.Protocol.HTTP, port: "8099" },
      });
    this.brokerHTTP = brokers("BrokerHTTP", 8099);
    this.brokerPG = brokers("BrokerPG", 5433);
    this.broker.addListener("HTTP", { port, certificates, sslPolicy, defaultTargetGroups: [this.brokerHTTP] });
    // PostgreSQL negotiates TLS in its own protocol, which AWS load balancers do not support, so
    // the brokers terminate TLS.
    this.broker.addListener("PG", { port: 5433, defaultTargetGroups: [this.brokerPG] });
  }

  attach(controllers: autoscaling.AutoScalingGroup[], brokers: autoscaling.AutoScalingGroup) {
    this.controllerHTTP.addTarget(...controllers);
    this.brokerHTTP.addTarget(brokers);
    this.brokerPG.addTarget(brokers);
  }
}
