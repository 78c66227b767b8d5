//go:build integration

package deploytest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
)

const bucket = "bucket"

func newS3(t *testing.T) http.Handler {
	backend := s3mem.New()
	must(t, backend.CreateBucket(bucket))
	return gofakes3.New(backend).Server()
}

// cloud fakes the AWS APIs that the stack calls, and enforces the template's IAM policies.
type cloud struct {
	*template
	s3       http.Handler
	kinesis  *kinesisfake.Server
	programs string // directory on the PATH of user data scripts
	volumes  string

	mu       sync.Mutex // guards the fields below and the fields of each machine
	machines map[string]*machine
	attached map[string]*machine // the machine to which each network interface or volume is attached, by ID
	actions  []string            // results of lifecycle actions
}

func newCloud(t *testing.T, tpl *template) *cloud {
	c := &cloud{template: tpl, s3: newS3(t), kinesis: kinesisfake.New(), programs: t.TempDir(), volumes: t.TempDir(),
		machines: map[string]*machine{}, attached: map[string]*machine{}}
	program, _ := filepath.Abs("testdata/program")
	for _, name := range []string{"aws", "ip", "blkid", "mkfs.xfs", "mount", "systemctl", "dnf", "amazon-cloudwatch-agent-ctl", "sleep"} {
		must(t, os.Symlink(program, filepath.Join(c.programs, name)))
	}
	for _, name := range []string{"cat", "chmod", "curl", "mkdir"} {
		real, err := exec.LookPath(name)
		must(t, err)
		must(t, os.Symlink(real, filepath.Join(c.programs, name)))
	}
	return c
}

// permit checks an IAM action. A denial also fails the test, because retries could hide it.
func (c *cloud) permit(role, action, resource string) error {
	if c.allows(role, action, resource) {
		return nil
	}
	err := fmt.Errorf("AccessDenied: %s may not %s on %s", role, action, resource)
	c.t.Error(err)
	return err
}

func (c *cloud) secret(role, id string) (string, error) {
	if strings.HasPrefix(id, "AdminPassword") {
		return password, c.permit(role, "secretsmanager:GetSecretValue", id)
	}
	return "the-secret-of-" + id, c.permit(role, "secretsmanager:GetSecretValue", id)
}

// machine is a fake EC2 instance.
type machine struct {
	*host
	cloud                *cloud
	group, iamRole, zone string
	endpoint             string      // URL of the fake services that the machine calls
	signal               chan string // the status sent to CloudFormation
	refused              chan struct{}
	disk                 string // directory that stands in for its volume
}

// launch starts an instance of an Auto Scaling group by running its user data script.
func (c *cloud) launch(group, zone string) *machine {
	data := c.property(c.resources[group].at("Properties/LaunchTemplate/LaunchTemplateId"), "LaunchTemplateData")
	script := c.resolve(data.at("UserData"))
	profile := data.at("IamInstanceProfile/Arn/Fn::GetAtt").list()[0]
	m := &machine{cloud: c, group: group, zone: zone, iamRole: c.resolve(c.property(profile, "Roles").list()[0]),
		signal: make(chan string, 1), refused: make(chan struct{}, 1)}
	endpoint := httptest.NewServer(m)
	c.t.Cleanup(endpoint.Close)
	c.mu.Lock()
	defer c.mu.Unlock()
	m.host = newHost(c.t, fmt.Sprint("i-", len(c.machines)), regexp.MustCompile(`(?m)^start (\w+)`).FindStringSubmatch(script)[1])
	m.endpoint, c.machines[m.name] = endpoint.URL, m
	if id := regexp.MustCompile(`(?m)^take_place (\w+)`).FindStringSubmatch(script); id != nil {
		// An emulated machine has only one address, so use the address of the network interface
		// that the script attaches.
		m.address = c.addresses[id[1]]
	}
	for _, dir := range []string{"/etc/logrotate.d", "/etc/systemd/system", "/usr/local/bin", "/dev/disk/by-id", "/var/lib"} {
		must(c.t, os.MkdirAll(m.path(dir), 0o755))
	}
	script = strings.NewReplacer("http://169.254.169.254", m.endpoint, "alluvium health", "alluvium health "+m.url()).Replace(m.localize(script))
	boot := exec.CommandContext(c.t.Context(), "bash", "-c", script)
	var said strings.Builder
	boot.Env, boot.Stdout, boot.Stderr, boot.WaitDelay = []string{"PATH=" + c.programs, "CLOUD=" + m.endpoint}, &said, &said, time.Second
	must(c.t, boot.Start())
	c.t.Cleanup(func() {
		if boot.Wait(); c.t.Failed() {
			c.t.Logf("== user data of %s\n%s", m.name, &said)
		}
	})
	return m
}

// signalled waits until the machine has sent its success signal to CloudFormation.
func (m *machine) signalled() *machine {
	m.t.Helper()
	select {
	case status := <-m.signal:
		if status != "SUCCESS" {
			m.t.Fatalf("%s of %s signals %s", m.name, m.group, status)
		}
	case <-time.After(waitTimeout):
		m.t.Fatalf("%s of %s does not signal", m.name, m.group)
	}
	return m
}

// terminate stops a machine with a signal, and detaches its volumes and network interfaces.
func (m *machine) terminate(by os.Signal) error {
	err := m.stop(by)
	m.cloud.mu.Lock()
	defer m.cloud.mu.Unlock()
	for id, holder := range m.cloud.attached {
		if holder == m {
			delete(m.cloud.attached, id)
		}
	}
	return err
}

// ServeHTTP fakes the instance metadata service, Kinesis, S3 and the system commands of the
// machine.
func (m *machine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var out string
	var err error
	_, operation, isKinesis := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	switch {
	case r.URL.Path == "/program":
		raw, _ := io.ReadAll(r.Body)
		out, err = m.run(strings.Split(string(raw), "\n"))
	case strings.HasPrefix(r.URL.Path, "/latest/"):
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "3600")
		out, err = m.metadata(r)
	case isKinesis:
		if err = m.cloud.permit(m.iamRole, "kinesis:"+operation, stream); err == nil {
			m.cloud.kinesis.ServeHTTP(w, r)
		}
	default:
		action := map[string]string{"GET": "GetObject", "HEAD": "GetObject", "PUT": "PutObject", "POST": "PutObject", "DELETE": "DeleteObject"}[r.Method]
		resource := strings.Trim(r.URL.Path, "/")
		if resource == bucket {
			action = "ListBucket"
		}
		if err = m.cloud.permit(m.iamRole, "s3:"+action, resource); err == nil {
			m.cloud.s3.ServeHTTP(w, r)
		}
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusForbidden)
	} else if out != "" {
		io.WriteString(w, out)
	}
}

func (m *machine) metadata(r *http.Request) (string, error) {
	if r.Method == "PUT" {
		return "token", nil
	}
	value, ok := map[string]string{
		"instance-id": m.name, "local-ipv4": m.address, "placement/availability-zone": m.zone, "iam/security-credentials/": "role",
		"iam/security-credentials/role": `{"Code":"Success","AccessKeyId":"a","SecretAccessKey":"b","Token":"c","Expiration":"2100-01-01T00:00:00Z"}`,
	}[strings.TrimPrefix(r.URL.Path, "/latest/meta-data/")]
	if !ok || r.Header.Get("X-Aws-Ec2-Metadata-Token") != "token" {
		return "", errors.New("no such thing, or no token")
	}
	return value, nil
}

// run emulates a system command and returns its output.
func (m *machine) run(args []string) (string, error) {
	if args[0] == "sleep" {
		time.Sleep(50 * time.Millisecond)
		return "", nil
	}
	c := m.cloud
	c.mu.Lock()
	defer c.mu.Unlock()
	switch args[0] {
	case "aws":
		return m.aws(args[1], args[2], args[3:])
	case "ip":
		for id, address := range c.addresses {
			if c.attached[id] == m {
				return "3: ens6    inet " + address + "/19 scope global", nil
			}
		}
	case "blkid":
		_, err := os.Stat(m.disk)
		return "", err
	case "mkfs.xfs":
		return "", os.Mkdir(m.disk, 0o700)
	case "mount":
		return "", errors.Join(os.Remove(args[1]), os.Symlink(m.disk, args[1]))
	case "systemctl":
		if args[1] == "enable" {
			return "", m.startUnit(args[3])
		}
	}
	return "", nil
}

func (m *machine) aws(service, verb string, args []string) (string, error) {
	c := m.cloud
	flag := func(name string) string { return args[slices.Index(args, name)+1] }
	switch verb {
	case "cp":
		wrapper := "#!/bin/sh\nexec " + binary + ` "$@"`
		return "", cmp.Or(c.permit(m.iamRole, "s3:GetObject", strings.TrimPrefix(args[1], "s3://")), os.WriteFile(args[2], []byte(wrapper), 0o600))
	case "get-secret-value":
		return c.secret(m.iamRole, flag("--secret-id"))
	case "signal-resource":
		m.signal <- flag("--status") + strings.TrimPrefix(flag("--logical-resource-id"), m.group)
		return "", c.permit(m.iamRole, "cloudformation:SignalResource", "StackId")
	case "attach-network-interface":
		id := flag("--network-interface-id")
		return "", m.attach("ec2:AttachNetworkInterface", "network-interface/", id)
	case "attach-volume":
		id := flag("--volume-id")
		if err := m.attach("ec2:AttachVolume", "volume/", id); err != nil {
			return "", err
		}
		m.disk = filepath.Join(c.volumes, id)
		return "", os.WriteFile(m.path("/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_vol"+strings.TrimPrefix(id, "vol-")), nil, 0o600)
	}
	m.t.Errorf("the test does not know aws %s %s", service, verb)
	return "", errors.ErrUnsupported
}

func (m *machine) attach(action, kind, id string) error {
	c := m.cloud
	if err := cmp.Or(c.permit(m.iamRole, action, kind+id), c.permit(m.iamRole, action, "instance/"+m.name)); err != nil {
		return err
	}
	if c.attached[id] != nil {
		select {
		case m.refused <- struct{}{}:
		default:
		}
		return errors.New(id + " is in use")
	}
	c.attached[id] = m
	return nil
}

// startUnit starts the service in a systemd unit file, with the state directory that systemd would
// create for DynamicUser.
func (m *machine) startUnit(name string) error {
	unit, err := os.ReadFile(m.path("/etc/systemd/system/" + name + ".service"))
	if err != nil {
		return err
	}
	setting := func(key string) string {
		return string(regexp.MustCompile(`(?m)^` + key + `=-?(.*)`).FindSubmatch(unit)[1])
	}
	env, err := os.ReadFile(setting("EnvironmentFile"))
	if err != nil {
		return err
	}
	if info, _ := os.Stat(setting("EnvironmentFile")); info.Mode().Perm() != 0o600 {
		m.t.Errorf("the secrets of %s have the mode %s", m.name, info.Mode())
	}
	private := m.path("/var/lib/private/" + setting("StateDirectory"))
	return cmp.Or(os.MkdirAll(private, 0o700), os.Symlink(private, m.path("/var/lib/"+setting("StateDirectory"))),
		m.start(strings.Fields(setting("ExecStart"))[1:],
			append(strings.Fields(string(env)), "AWS_ENDPOINT_URL="+m.endpoint, "AWS_EC2_METADATA_SERVICE_ENDPOINT="+m.endpoint)))
}

// invoke runs a Lambda function of the stack with its environment, and returns its log output.
func (c *cloud) invoke(prefix string, event any) string {
	c.t.Helper()
	functions := c.all("Lambda::Function")
	f := c.resources[functions[slices.IndexFunc(functions, func(id string) bool { return strings.HasPrefix(id, prefix) })]].at("Properties")
	role := f.at("Role/Fn::GetAtt").list()[0].text()
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var args tree
		json.NewDecoder(r.Body).Decode(&args.v)
		answer, err := c.boto(role, r.URL.Path[1:], args)
		if err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		json.NewEncoder(w).Encode(answer)
	}))
	defer api.Close()
	code := filepath.Join(filepath.Dir(requireEnv(c.t, "ALLUVIUM_TEST_TEMPLATE")), "asset."+strings.TrimSuffix(f.at("Code/S3Key").text(), ".zip"))
	env := []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME"), "CLOUD=" + api.URL, "PYTHONPATH=" + code}
	for name, value := range f.at("Environment/Variables").fields() {
		env = append(env, name+"="+c.resolve(value))
	}
	raw, _ := json.Marshal(event)
	return output(c.t, env, "python3", "-B", "testdata/runtime.py", f.at("Handler").text(), string(raw))
}

// boto handles an AWS API call that a Lambda function makes through boto3.
func (c *cloud) boto(role, action string, args tree) (any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	type object = map[string]any
	group := "autoScalingGroupName/" + args.at("AutoScalingGroupName").text()
	switch action {
	case "secretsmanager:GetSecretValue":
		text, err := c.secret(role, args.at("SecretId").text())
		return object{"SecretString": text}, err
	case "ec2:DescribeInstances":
		m := c.machines[args.at("InstanceIds").texts()[0]]
		return object{"Reservations": []object{{"Instances": []object{{"PrivateIpAddress": m.address}}}}}, c.permit(role, action, "")
	case "autoscaling:DescribeAutoScalingGroups":
		return object{"AutoScalingGroups": []object{{"MinSize": 1, "MaxSize": 20, "DesiredCapacity": 21}}}, c.permit(role, action, "")
	}
	c.actions = append(c.actions, strings.TrimSpace(action+" "+args.at("LifecycleActionResult").text()))
	return nil, c.permit(role, action, group)
}

// lifecycle sends an Auto Scaling lifecycle event to the hooks, and expects them to let it
// continue.
func (c *cloud) lifecycle(m *machine, kind, transition string) {
	c.t.Helper()
	c.invoke("FunctionsHooks", map[string]any{"detail-type": "EC2 Instance-" + kind + " Lifecycle Action", "time": time.Now().UTC().Format(time.RFC3339),
		"detail": map[string]string{"LifecycleHookName": "hook", "AutoScalingGroupName": m.group, "LifecycleActionToken": "token",
			"EC2InstanceId": m.name, "LifecycleTransition": "autoscaling:EC2_INSTANCE_" + transition}})
	c.expectActions("autoscaling:CompleteLifecycleAction CONTINUE")
}

func (c *cloud) expectActions(want ...string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.actions, want) {
		c.t.Fatalf("the function called %q, want %q", c.actions, want)
	}
	c.actions = nil
}
