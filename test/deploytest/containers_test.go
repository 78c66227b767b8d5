//go:build integration

package deploytest

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"
)

// container emulates one container of the Alluvium image, configured as in a deployment.
type container struct {
	*host
	args, env []string
}

// containers holds a deployment's containers and their DNS names.
type containers struct {
	t     *testing.T
	all   []*container
	names map[string]string // maps DNS names to addresses, and shared mount paths to directories
	s3    string
}

func newContainers(t *testing.T) *containers {
	s3 := httptest.NewServer(newS3(t))
	t.Cleanup(s3.Close)
	return &containers{t: t, names: map[string]string{}, s3: s3.URL}
}

// add creates a container with the image's environment and the given DNS name.
func (cs *containers) add(name string, args []string) *container {
	c := &container{host: newHost(cs.t, name, args[0]), args: args}
	for _, line := range regexp.MustCompile(`(?m)^ENV (.*)`).FindAllStringSubmatch(read(cs.t, "deploy/container/Dockerfile"), -1) {
		c.env = append(c.env, strings.Fields(line[1])...)
	}
	// Nodes advertise their host name by default, but all emulated containers share one host name.
	c.env = append(c.env, "ALLUVIUM_ADVERTISE_HOST="+c.address, "AWS_ENDPOINT_URL="+cs.s3, "AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b")
	must(cs.t, os.MkdirAll(c.path("/var/lib/alluvium"), 0o700))
	cs.names[name], cs.all = c.address, append(cs.all, c)
	return c
}

func (cs *containers) localize(c *container, texts []string) (out []string) {
	var pairs []string
	for _, name := range slices.SortedFunc(maps.Keys(cs.names), func(a, b string) int { return len(b) - len(a) }) {
		pairs = append(pairs, name, cs.names[name])
	}
	for _, text := range texts {
		if _, isRole := httpPorts[text]; !isRole {
			text = c.localize(strings.NewReplacer(pairs...).Replace(text))
		}
		out = append(out, text)
	}
	return out
}

func (cs *containers) start(c *container) {
	must(cs.t, c.start(cs.localize(c, c.args), cs.localize(c, c.env)))
}

// exec runs a command of the image in a container.
func (cs *containers) exec(c *container, command ...string) {
	cs.t.Helper()
	if command[0] != "alluvium" {
		cs.t.Fatalf("the image has no %s", command[0])
	}
	output(cs.t, cs.localize(c, c.env), append([]string{binary}, cs.localize(c, command[1:])...)...)
}

func (cs *containers) role(role string) []*container {
	return slices.DeleteFunc(slices.Clone(cs.all), func(c *container) bool { return c.role != role })
}

// run starts all containers, and checks that rows written through a broker reach two servers and
// the deep store. The rows are too large for the Raft log, so the broker must upload them.
func (cs *containers) run(sslmode string) {
	cs.t.Helper()
	for _, c := range cs.all {
		cs.start(c)
	}
	for _, c := range cs.all {
		cs.exec(c, "alluvium", "health", "--wait", waitTimeout.String(), c.url())
	}
	controller, broker := cs.role("controller")[0], cs.role("broker")[0]
	eventually(cs.t, func() error {
		known, err := controller.instances()
		if slices.ContainsFunc(cs.all, func(c *container) bool { return !known[c.address].Alive }) {
			return fmt.Errorf("the cluster knows %v: %v", known, err)
		}
		return nil
	})
	for _, sql := range []string{
		"CREATE TABLE notes (id int, body text) WITH (replication = 2)",
		"INSERT INTO notes SELECT i, repeat(md5(i::text), 32) FROM generate_series(1, 100) i",
	} {
		_, err := broker.query(sslmode, sql)
		must(cs.t, err)
	}
	_, err := controller.call("POST", "/tables/notes/forceCommit", "")
	must(cs.t, err)
	broker.awaitResult(sslmode, "SELECT sum(rows) FROM system.segments WHERE state = 'DURABLE'", "100")
	broker.awaitResult(sslmode, "SELECT sum(id) FROM notes", "5050")
}

func parseYAML(t *testing.T, text string) (documents []tree) {
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		var n tree
		err := d.Decode(&n.v)
		if errors.Is(err, io.EOF) {
			return documents
		}
		must(t, err)
		documents = append(documents, n)
	}
}

func TestCompose(t *testing.T) {
	t.Parallel()
	cs := newContainers(t)
	// The "/." prefix keeps this real directory from being mistaken for a path inside a container.
	cs.names["/var/lib/deep-store"] = "/." + t.TempDir()
	text := os.Expand(read(t, "deploy/container/compose.yaml"), func(v string) string {
		if strings.HasPrefix(v, "ALLUVIUM_ADMIN_PASSWORD") {
			return password
		}
		return "a-secret-of-twenty-letters"
	})
	for name, service := range parseYAML(t, text)[0].at("services").fields() {
		if service.at("hostname").text() != name {
			t.Errorf("%s would advertise a name that its peers cannot resolve", name)
		}
		if !slices.Contains(service.at("volumes").texts(), "deep-store:/var/lib/deep-store") {
			t.Errorf("%s does not mount the deep store", name)
		}
		c := cs.add(name, service.at("command").texts())
		for key, value := range service.at("environment").fields() {
			c.env = append(c.env, key+"="+value.text())
		}
	}
	cs.run("disable")
}

func TestECS(t *testing.T) {
	t.Parallel()
	cs := newContainers(t)
	checks := map[*container][]string{}
	for role, n := range map[string]int{"controller": 3, "server": 2, "broker": 1, "minion": 1} {
		for i := range n {
			values := map[string]string{"N": strconv.Itoa(i), "NAMESPACE": "alluvium.internal", "DEEP_STORE": "s3://bucket/ecs", "AWS_REGION": region,
				"ADMIN_PASSWORD_ARN": password, "CLUSTER_SECRET_ARN": "a-secret-of-twenty-letters"}
			task := parseJSON(t, os.Expand(read(t, "deploy/ecs/"+role+".json"), func(v string) string { return values[v] })).
				at("containerDefinitions").list()[0]
			c := cs.add(fmt.Sprintf("%s-%d.alluvium.internal", role, i), task.at("command").texts())
			for _, v := range append(task.at("environment").list(), task.at("secrets").list()...) {
				c.env = append(c.env, v.at("name").text()+"="+v.at("value").text()+v.at("valueFrom").text())
			}
			checks[c] = task.at("healthCheck/command").texts()[1:]
		}
	}
	cs.run("require")
	for c, command := range checks {
		cs.exec(c, append(command, c.url())...)
	}
}

// TestChart starts the pods that the Helm chart renders, and scales the servers down and up again.
func TestChart(t *testing.T) {
	t.Parallel()
	cs := newContainers(t)
	objects := map[string]tree{}
	for _, o := range parseYAML(t, output(t, nil, requireEnv(t, "ALLUVIUM_TEST_HELM"), "template",
		"shop", root+"/deploy/helm/alluvium", "--namespace=data", "--kube-version=1.27",
		"--set=image.repository=alluvium,image.tag=test,deepStore=s3://bucket/chart,existingSecret=mine", "--set-json=server.flags.cache-bytes=100000000")) {
		objects[o.at("kind").text()+"/"+o.at("metadata/name").text()] = o
	}
	specs := map[*container]tree{}
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		set := objects[key]
		for i := 0; set.at("kind").text() == "StatefulSet" && i < set.at("spec/replicas").v.(int); i++ {
			specs[addPod(cs, set, objects["Service/"+set.at("spec/serviceName").text()], i)] = set.at("spec/template/spec/containers").list()[0]
		}
	}
	controller, broker, last := cs.role("controller")[0], cs.role("broker")[0], cs.role("server")[2]
	cs.names[objects["Service/shop-alluvium-controller"].at("metadata/name").text()+".data.svc.cluster.local"] = controller.address
	cs.run("require")
	for c, spec := range specs {
		ports := spec.at("ports").list()
		for _, probe := range []string{"startupProbe", "livenessProbe", "readinessProbe"} {
			get := spec.at(probe + "/httpGet")
			port := ports[slices.IndexFunc(ports, func(p tree) bool { return p.at("name") == get.at("port") })].at("containerPort").text()
			eventually(t, func() error { _, err := c.call("GET", get.at("path").text(), ""); return err })
			if port != httpPorts[c.role] {
				t.Errorf("the %s of %s asks port %s", probe, c.name, port)
			}
		}
	}

	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"spec":{"replicas":2}}`) }))
	defer api.Close()
	drained := func(want bool) {
		t.Helper()
		eventually(t, func() error {
			in, err := controller.call("GET", "/instances/Server_"+last.address+"_8098", "")
			if err == nil && (parseJSON(t, in).at("alive").v != true || parseJSON(t, in).at("draining").v != want) {
				err = fmt.Errorf("the last server is %s", in)
			}
			return err
		})
	}
	cs.exec(last, append(specs[last].at("lifecycle/preStop/exec/command").texts(), "--kubernetes-api="+api.URL, "--pod=shop-alluvium-server-2")...)
	drained(true)
	must(t, last.stop(syscall.SIGTERM))
	broker.awaitResult("require", "SELECT sum(id) FROM notes", "5050")
	cs.start(last)
	drained(false)
}

// addPod creates the container of a StatefulSet pod, with the name, environment and secrets that
// Kubernetes would give it.
func addPod(cs *containers, set, service tree, ordinal int) *container {
	if service.at("spec/clusterIP").text() != "None" || service.at("spec/publishNotReadyAddresses").v != true ||
		fmt.Sprint(service.at("spec/selector")) != fmt.Sprint(set.at("spec/template/metadata/labels")) {
		cs.t.Fatalf("pods would have no names by the service %v", service.v)
	}
	pod, spec := fmt.Sprintf("%s-%d", set.at("metadata/name").text(), ordinal), set.at("spec/template/spec/containers").list()[0]
	expand := strings.NewReplacer("$(POD_NAME)", pod).Replace
	c := cs.add(pod+"."+service.at("metadata/name").text()+".data.svc.cluster.local", strings.Split(expand(strings.Join(spec.at("args").texts(), "\n")), "\n"))
	for _, v := range spec.at("env").list() {
		c.env = append(c.env, v.at("name").text()+"="+expand(v.at("value").text()))
	}
	mounts := map[string]string{}
	for _, m := range spec.at("volumeMounts").list() {
		mounts[m.at("name").text()] = c.path(m.at("mountPath").text())
	}
	for _, volume := range set.at("spec/template/spec/volumes").list() {
		for _, item := range volume.at("secret/items").list() {
			dir := mounts[volume.at("name").text()]
			value := map[string]string{"admin-password": password, "cluster-secret": "a-secret-of-twenty-letters"}[item.at("key").text()]
			must(cs.t, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, item.at("path").text()), []byte(value), 0o600)))
		}
	}
	return c
}
