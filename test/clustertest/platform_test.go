//go:build integration

package clustertest

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

// platform describes how a deployment platform upgrades a cluster. Its values come from the files
// in deploy/, so that TestUpgradeProcedures follows changes to them.
type platform struct {
	services []service // in the order of the upgrade
	// balanced is true if clients reach the brokers through a load balancer. Otherwise, they try one
	// broker after the other, as a connection string with several hosts does.
	balanced bool
	// deregistrationDelay is how long after SIGTERM the load balancer still sends connections to a
	// broker. If it is zero, the broker is deregistered first.
	deregistrationDelay time.Duration
}

// service describes the processes of one role.
type service struct {
	role  string
	flags []string
	// gracePeriod is the time from SIGTERM to SIGKILL.
	gracePeriod time.Duration
	// preStop holds the arguments of a command that runs before SIGTERM, if any.
	preStop []string
	// probes are the HTTP paths that must succeed before the next process is stopped.
	probes     []string
	keepsDisk  bool
	descending bool // the process with the highest number is replaced first
	// surge is true if all replacements start, with new identities, before any process is stopped.
	surge bool
}

// documentedOrder is the order in which docs/operations/upgrade.md upgrades the roles.
var documentedOrder = []string{"controller", "server", "minion", "broker"}

func readDeployFile(t *testing.T, name string) []byte {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join(repositoryRoot(t), "deploy", name))
	must(t, err)
	return raw
}

// extract returns the first group of a regular expression, which must match.
func extract(t *testing.T, text []byte, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		t.Fatalf("no match for %s in:\n%s", pattern, text)
	}
	return string(match[1])
}

// systemdPlatform models an operator who follows docs/operations/upgrade.md using systemctl
// restart.
func systemdPlatform(t *testing.T) platform {
	var p platform
	for _, role := range documentedOrder {
		unit := readDeployFile(t, "systemd/alluvium-"+role+".service")
		if directive := regexp.MustCompile(`(?m)^(KillSignal|ExecStop)=`).Find(unit); directive != nil {
			t.Fatalf("the test does not replay %s", directive)
		}
		gracePeriod, err := time.ParseDuration(extract(t, unit, `(?m)^TimeoutStopSec=(\d+)$`) + "s")
		must(t, err)
		p.services = append(p.services, service{
			role: role, gracePeriod: gracePeriod, probes: []string{"/health/readiness", "/health"},
			keepsDisk: strings.Contains(string(unit), "\nStateDirectory="),
		})
	}
	return p
}

// helmPlatform models an upgrade by the Helm chart's rollout job and the StatefulSet controller. It
// omits minReadySeconds, which only waits for DNS and would give the cluster more time to recover.
func helmPlatform(t *testing.T) platform {
	var values map[string]yaml.Node
	must(t, yaml.Unmarshal(readDeployFile(t, "helm/alluvium/values.yaml"), &values))
	pod := readDeployFile(t, "helm/alluvium/templates/roles.yaml")
	order := extract(t, readDeployFile(t, "helm/alluvium/templates/rollout.yaml"), `range list (.*) }}`)
	// Kubernetes sends SIGTERM while the removal of the endpoint is still propagating.
	p := platform{balanced: true, deregistrationDelay: 5 * time.Second}
	for role := range strings.FieldsSeq(strings.ReplaceAll(order, `"`, "")) {
		var v struct {
			Flags        map[string]string
			Storage      map[string]string
			GraceSeconds int `yaml:"terminationGracePeriodSeconds"`
		}
		node := values[role]
		must(t, node.Decode(&v))
		s := service{
			role: role, gracePeriod: time.Duration(v.GraceSeconds) * time.Second, keepsDisk: v.Storage != nil, descending: true,
			probes: []string{extract(t, pod, `readinessProbe:\s+httpGet: {path: (\S+),`)},
		}
		for flag, value := range v.Flags {
			s.flags = append(s.flags, fmt.Sprintf("--%s=%s", flag, value))
		}
		if role == extract(t, pod, `if eq \$role "(\w+)" }}\s+lifecycle:`) {
			s.preStop = []string{extract(t, pod, `preStop:\s+exec:\s+command: \[alluvium, (\w+),`)}
		}
		p.services = append(p.services, s)
	}
	return p
}

// ecsPlatform models an operator who updates the ECS services as described in deploy/README.md.
// Tasks without a fixed name belong to ordinary services, which ECS updates with
// maximumPercent=200.
func ecsPlatform(t *testing.T) platform {
	p := platform{balanced: true}
	for _, role := range documentedOrder {
		type volume struct {
			Name string
			EFS  any `json:"efsVolumeConfiguration"`
		}
		var task struct {
			Volumes              []volume
			ContainerDefinitions []struct {
				Command     []string
				StopTimeout int
			}
		}
		must(t, json.Unmarshal(readDeployFile(t, "ecs/"+role+".json"), &task))
		container := task.ContainerDefinitions[0]
		s := service{
			role: role, gracePeriod: time.Duration(container.StopTimeout) * time.Second, probes: []string{"/health/readiness"},
			keepsDisk: slices.ContainsFunc(task.Volumes, func(v volume) bool { return v.Name == "data" && v.EFS != nil }),
			surge:     !slices.ContainsFunc(container.Command, func(arg string) bool { return strings.HasPrefix(arg, "--advertise-host=") }),
		}
		for _, flag := range container.Command[1:] {
			// Skip flags that contain a variable or a path. They configure addresses and
			// directories, which scripts/services/cluster.sh chooses for the test cluster.
			if !strings.ContainsAny(flag, "$/") {
				s.flags = append(s.flags, flag)
			}
		}
		p.services = append(p.services, s)
	}
	return p
}
