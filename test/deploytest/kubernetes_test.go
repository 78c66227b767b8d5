//go:build integration

package deploytest

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const podsPath = "/api/v1/namespaces/default/pods"

// controlPlane is a real etcd, API server and controller manager. It has no kubelet: the test
// updates the status of pods and runs the commands of hooks itself.
type controlPlane struct {
	t               *testing.T
	url, kubeconfig string
	caFile          string
	client          *http.Client
}

func startControlPlane(t *testing.T) *controlPlane {
	etcd, api, manager := newHost(t, "etcd", ""), newHost(t, "kube-apiserver", ""), newHost(t, "kube-controller-manager", "")
	etcdURL := "http://" + etcd.address + ":2379"
	etcd.startProgram(requireEnv(t, "ALLUVIUM_TEST_ETCD"), "--data-dir=data", "--listen-client-urls="+etcdURL, "--advertise-client-urls="+etcdURL,
		"--listen-peer-urls=http://"+etcd.address+":2380")

	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	must(t, os.WriteFile(api.path("key.pem"), pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}), 0o600))
	must(t, os.WriteFile(api.path("tokens.csv"), []byte(password+",admin,admin,system:masters\n"), 0o600))
	// The API server generates a self-signed certificate for its bind address, which the client
	// below trusts.
	api.startProgram(requireEnv(t, "ALLUVIUM_TEST_KUBE_APISERVER"), "--etcd-servers="+etcdURL, "--bind-address="+api.address, "--secure-port=6443",
		"--advertise-address=192.0.2.1", "--cert-dir=certs", "--token-auth-file=tokens.csv", "--authorization-mode=RBAC",
		"--service-cluster-ip-range=10.0.0.0/24", "--service-account-issuer=test", "--service-account-key-file=key.pem",
		"--service-account-signing-key-file=key.pem")

	p := &controlPlane{t: t, url: "https://" + api.address + ":6443", kubeconfig: api.path("kubeconfig"), caFile: api.path("certs/apiserver.crt")}
	eventually(t, func() error {
		roots := x509.NewCertPool()
		ca, _ := os.ReadFile(p.caFile) // until the API server has written the file, the call below fails and is retried
		roots.AppendCertsFromPEM(ca)
		p.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
		// The controller manager exits if the API server is not healthy within ten seconds.
		_, unready := p.call("GET", "/readyz", "")
		_, err := p.call("GET", "/api/v1/namespaces/default", "")
		return errors.Join(unready, err)
	})
	must(t, os.WriteFile(p.kubeconfig, fmt.Appendf(nil, `
apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: admin, user: {token: %q}}]
contexts: [{name: test, context: {cluster: test, user: admin, namespace: default}}]
`, p.url, p.caFile, password), 0o600))
	manager.startProgram(requireEnv(t, "ALLUVIUM_TEST_KUBE_CONTROLLER_MANAGER"), "--kubeconfig="+p.kubeconfig, "--leader-elect=false", "--secure-port=0",
		"--controllers=statefulset,job,serviceaccount,garbagecollector")
	return p
}

func (p *controlPlane) call(method, path, body string) (tree, error) {
	req, err := http.NewRequestWithContext(p.t.Context(), method, p.url+path, strings.NewReader(body))
	if err != nil {
		return tree{}, err
	}
	req.Header.Set("Authorization", "Bearer "+password)
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	res, err := p.client.Do(req)
	if err != nil {
		return tree{}, err
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err != nil {
		return tree{}, err
	}
	if res.StatusCode >= 300 {
		return tree{}, fmt.Errorf("%s %s: %s: %s", method, path, res.Status, raw)
	}
	if path == "/readyz" { // its response is plain text
		return tree{}, nil
	}
	return parseJSON(p.t, string(raw)), nil
}

func (p *controlPlane) list(path string) []tree {
	all, err := p.call("GET", path, "")
	must(p.t, err)
	return all.at("items").list()
}

// asPod returns a command that runs the binary with the credentials of a pod's service account.
func (p *controlPlane) asPod(pod tree, args ...string) *exec.Cmd {
	token, err := p.call("POST", "/api/v1/namespaces/default/serviceaccounts/"+pod.at("spec/serviceAccountName").text()+"/token", "{}")
	must(p.t, err)
	ca, err := os.ReadFile(p.caFile)
	must(p.t, err)
	dir := p.t.TempDir()
	for name, content := range map[string]string{"token": token.at("status/token").text(), "ca.crt": string(ca), "namespace": "default"} {
		must(p.t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	return exec.CommandContext(p.t.Context(), binary, append(args, "--kubernetes-api", p.url, "--service-account", dir)...)
}

// helm runs a Helm command and acts as the kubelet until the command has exited and the given
// number of pods has started. It returns the component name of each pod, in start order.
func (p *controlPlane) helm(pods int, args ...string) (started []string) {
	t := p.t
	results := make(chan error, 8)
	background := func(cmd *exec.Cmd, then func() error) {
		out, err := cmd.CombinedOutput()
		if err == nil {
			err = then()
		}
		if err != nil {
			err = fmt.Errorf("%v: %w\n%s", cmd.Args, err, out)
		}
		results <- err
	}
	running := 1
	go background(exec.CommandContext(t.Context(), requireEnv(t, "ALLUVIUM_TEST_HELM"),
		append(args, "--kubeconfig", p.kubeconfig)...),
		func() error { return nil })
	setStatus := func(pod tree, status string) error {
		_, err := p.call("PATCH", podsPath+"/"+pod.at("metadata/name").text()+"/status", `{"status":`+status+`}`)
		return err
	}
	// Backdate the Ready condition by an hour, so that the rollout does not wait for the chart's
	// minReadySeconds.
	ready := fmt.Sprintf(`{"phase":"Running","conditions":[{"type":"Ready","status":"True","lastTransitionTime":%q}]}`,
		time.Now().Add(-time.Hour).Format(time.RFC3339))
	eventually(t, func() error {
		for _, pod := range p.list(podsPath) {
			if pod.at("status/phase").text() != "Pending" {
				continue
			}
			must(t, setStatus(pod, ready))
			container := pod.at("spec/containers").list()[0]
			if name := container.at("name").text(); name != "rollout" {
				started = append(started, name)
				continue
			}
			running++
			go background(p.asPod(pod, append(container.at("args").texts(), "--period=100ms")...), func() error {
				return setStatus(pod, `{"phase":"Succeeded"}`)
			})
		}
		for ; len(results) > 0; running-- {
			must(t, <-results)
		}
		if running > 0 || len(started) < pods {
			return fmt.Errorf("helm %s: %d commands are running, and these pods have started: %v", args[0], running, started)
		}
		return nil
	})
	return started
}

// TestChartOnKubernetes installs, upgrades and rolls back the chart with real Helm, RBAC and
// StatefulSet controller. scripts/ci/kubernetes-check.sh runs it.
func TestChartOnKubernetes(t *testing.T) {
	requireEnv(t, "ALLUVIUM_TEST_KUBE_APISERVER")
	p := startControlPlane(t)
	chart := root + "/deploy/helm/alluvium"
	values := "--set=image.repository=alluvium,deepStore=s3://bucket/prefix,controller.replicas=3,server.replicas=2,broker.replicas=2,minion.replicas=1"
	order := []string{"controller", "controller", "controller", "server", "server", "minion", "broker", "broker"}
	secret := func() string {
		s, err := p.call("GET", "/api/v1/namespaces/default/secrets/alluvium", "")
		must(t, err)
		return s.at("data").text()
	}

	p.helm(len(order), "install", "alluvium", chart, values, "--set=image.tag=old")
	generated := secret()
	if got := p.helm(len(order), "upgrade", "alluvium", chart, values, "--set=image.tag=new"); !slices.Equal(got, order) {
		t.Errorf("the upgrade replaced pods in the order %v, want %v", got, order)
	}
	if secret() != generated {
		t.Error("the upgrade changed the generated secrets")
	}
	slices.Reverse(order)
	if got := p.helm(len(order), "rollback", "alluvium"); !slices.Equal(got, order) {
		t.Errorf("the rollback replaced pods in the order %v, want %v", got, order)
	}

	// The preStop hook must be able to tell a restart from a scale-down with only the permissions
	// of the server's service account.
	server, err := p.call("GET", podsPath+"/alluvium-server-1", "")
	must(t, err)
	if out, err := p.asPod(server, "prestop", "--pod=alluvium-server-1", "--instance=unused").CombinedOutput(); err != nil {
		t.Errorf("prestop: %v\n%s", err, out)
	}
}
