package admincmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
)

// The Helm chart runs two hooks: `prestop` drains a server before a scale-down, and `rollout`
// upgrades StatefulSets in order.

// kubeClient is a minimal client of the Kubernetes API. See "Accessing the Kubernetes API from a
// Pod" in the Kubernetes documentation.
type kubeClient struct {
	api     string
	account string // service account directory with token, ca.crt and namespace
}

func addKubernetesFlags(cmd *cobra.Command, k *kubeClient) {
	cmd.Flags().StringVar(&k.api, "kubernetes-api", "", "address of the Kubernetes API server (default: the in-cluster address)")
	cmd.Flags().StringVar(&k.account, "service-account", "/var/run/secrets/kubernetes.io/serviceaccount",
		"directory that contains the pod's service account credentials")
}

func inCluster() string {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" {
		return ""
	}
	return "https://" + net.JoinHostPort(host, port)
}

// statefulSet holds the StatefulSet fields that the hooks use. The API server fills in all
// defaults.
type statefulSet struct {
	Metadata struct {
		Generation        int64
		DeletionTimestamp *string
	}
	Spec struct {
		Replicas       int
		Ordinals       struct{ Start int }
		UpdateStrategy struct{ RollingUpdate struct{ Partition int } }
	}
	Status struct {
		ObservedGeneration                 int64
		UpdatedReplicas, AvailableReplicas int
		CurrentRevision, UpdateRevision    string
	}
}

func (k *kubeClient) statefulSet(ctx context.Context, name string) (set statefulSet, err error) {
	err = k.call(ctx, "GET", name, "", &set)
	return set, err
}

// call sends a request for a StatefulSet in the pod's namespace. patch is a JSON merge patch, or
// empty.
func (k *kubeClient) call(ctx context.Context, method, name, patch string, out *statefulSet) error {
	base := cmp.Or(k.api, inCluster())
	if base == "" {
		return errors.New("--kubernetes-api is required outside a Kubernetes pod")
	}
	read := func(name string) string {
		raw, _ := os.ReadFile(filepath.Join(k.account, name)) // a missing file makes the request fail
		return strings.TrimSpace(string(raw))
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(read("ca.crt")))
	c := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	path := "/apis/apps/v1/namespaces/" + read("namespace") + "/statefulsets/" + url.PathEscape(name)
	req, err := http.NewRequestWithContext(ctx, method, base+path, strings.NewReader(patch))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+read("token"))
	if patch != "" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	res, err := c.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err != nil {
		return err
	}
	if res.StatusCode != http.StatusOK {
		return rest.NewError(res.StatusCode, raw)
	}
	return json.Unmarshal(raw, out)
}
