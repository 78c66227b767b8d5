import { Aws, RemovalPolicy, Size, Stack } from "aws-cdk-lib";
import * as ec2 from "aws-cdk-lib/aws-ec2";
import type * as iam from "aws-cdk-lib/aws-iam";
import { Construct } from "constructs";
import { statement } from "./permissions";

/** The tag that all resources of a cluster carry. */
export const clusterTag = "alluvium:cluster";

/**
 * A controller's stable identity: its IP address and the volume with its Raft log. Both outlive the
 * instance, so controllers need no discovery and survive the loss of all three instances.
 */
export class Place extends Construct {
  readonly address: string;
  /** The boot.sh call that attaches the address and volume. */
  readonly step: string;
  readonly permissions: iam.PolicyStatement[];

  constructor(scope: Construct, id: string, readonly subnet: ec2.ISubnet, securityGroup: ec2.ISecurityGroup) {
    super(scope, id);
    const port = new ec2.CfnNetworkInterface(this, "Interface", { subnetId: subnet.subnetId, groupSet: [securityGroup.securityGroupId] });
    const volume = new ec2.Volume(this, "Volume", {
      availabilityZone: subnet.availabilityZone,
      size: Size.gibibytes(50),
      volumeType: ec2.EbsDeviceVolumeType.GP3,
      encrypted: true,
      removalPolicy: RemovalPolicy.SNAPSHOT,
    });
    const arn = (resource: string, resourceName: string) => Stack.of(this).formatArn({ service: "ec2", resource, resourceName });
    const attach = ["ec2:AttachNetworkInterface", "ec2:AttachVolume"];
    this.address = port.attrPrimaryPrivateIpAddress;
    this.step = `take_place ${port.ref} ${this.address} ${volume.volumeId}`;
    this.permissions = [
      statement(attach, [arn("network-interface", port.ref), arn("volume", volume.volumeId)]),
      statement(attach, [arn("instance", "*")], { StringEquals: { [`aws:ResourceTag/${clusterTag}`]: Aws.STACK_NAME } }),
    ];
  }
}
