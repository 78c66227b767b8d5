# Functions for an instance's first boot on Amazon Linux 2023. src/group.ts appends the calls. Do
# not enable tracing: it would print secrets to the EC2 console.
set -euo pipefail

metadata() {
  local token
  token=$(curl -fsS --retry 5 -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 60' http://169.254.169.254/latest/api/token)
  curl -fsS --retry 5 -H "X-aws-ec2-metadata-token: $token" "http://169.254.169.254/latest/meta-data/$1"
}

# retry COMMAND… retries for a minute, because a new IAM role's permissions take time to propagate.
retry() {
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    "$@" && return
    sleep 6
  done
  return 1
}

# begin STACK RESOURCE signals the boot result to CloudFormation on exit. CloudFormation accepts the
# signal only while it is changing the group, so a failure to signal is ignored.
begin() {
  stack=$1 resource=$2
  instance=$(metadata instance-id)
  trap '[ $? = 0 ] && verdict=SUCCESS || verdict=FAILURE
    aws cloudformation signal-resource --stack-name "$stack" --logical-resource-id "$resource" --unique-id "$instance" --status $verdict || true' EXIT
  address=$(metadata local-ipv4)
  zone=$(metadata placement/availability-zone)
  awaited=()
  mkdir -p /etc/alluvium
  (umask 077 && echo "AWS_REGION=$AWS_REGION" > /etc/alluvium/secrets.env)
}

# fetch_binary URL
fetch_binary() {
  retry aws s3 cp --only-show-errors "$1" /usr/local/bin/alluvium
  chmod 755 /usr/local/bin/alluvium
}

# fetch_secret VARIABLE ARN
fetch_secret() {
  local value
  value=$(retry aws secretsmanager get-secret-value --secret-id "$2" --query SecretString --output text)
  echo "$1=$value" >> /etc/alluvium/secrets.env
}

# take_place INTERFACE ADDRESS VOLUME attaches a controller's network interface and volume. It
# retries forever: the previous instance may hold both for minutes, and the group would not replace
# an instance that gave up.
take_place() {
  address=$2
  local device=/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_${3/-/} data=/var/lib/private/alluvium
  until [[ $(ip -o -4 address) == *" $address/"* ]]; do
    aws ec2 attach-network-interface --network-interface-id "$1" --instance-id "$instance" --device-index 1 || true
    sleep 5
  done
  until [ -e "$device" ]; do
    aws ec2 attach-volume --volume-id "$3" --instance-id "$instance" --device /dev/sdf || true
    sleep 5
  done
  if ! blkid -p "$device"; then
    mkfs.xfs "$device" # no -f, to protect an existing file system if blkid failed for another reason
    # Wait only for liveness: readiness needs all controllers, which are created one at a time.
    awaited=(--live)
  fi
  # This is where systemd keeps the StateDirectory of a DynamicUser.
  mkdir -p "$data"
  chmod 700 /var/lib/private
  echo "$device $data xfs defaults,noatime,nofail 0 2" >> /etc/fstab
  systemctl daemon-reload
  mount "$data"
}

# ship_logs GROUP sends the log to CloudWatch, so that it outlives the instance.
ship_logs() {
  dnf install -y -q amazon-cloudwatch-agent logrotate &&
    printf '/var/log/alluvium.log {\n daily\n rotate 3\n compress\n missingok\n copytruncate\n}\n' > /etc/logrotate.d/alluvium &&
    printf '{"logs":{"logs_collected":{"files":{"collect_list":[{"file_path":"%s","log_group_name":"%s","log_stream_name":"%s"}]}}}}\n' \
      /var/log/alluvium.log "$1" "$role/$instance" > /etc/alluvium/cloudwatch.json &&
    amazon-cloudwatch-agent-ctl -a fetch-config -m ec2 -s -c file:/etc/alluvium/cloudwatch.json
}

# start ROLE LOG-GROUP returns when the role is ready.
start() {
  role=$1
  mkdir -p "/etc/systemd/system/alluvium-$role.service.d"
  printf '[Unit]\nRequiresMountsFor=/var/lib/private/alluvium\n[Service]\nStandardOutput=append:/var/log/alluvium.log\n' \
    > "/etc/systemd/system/alluvium-$role.service.d/aws.conf"
  systemctl daemon-reload
  systemctl enable --now "alluvium-$role"
  ship_logs "$2" || echo "could not ship logs to CloudWatch; see /var/log/alluvium.log on this machine" >&2
  /usr/local/bin/alluvium health --wait 25m "${awaited[@]}"
}
