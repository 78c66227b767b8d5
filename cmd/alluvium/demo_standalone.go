package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/node/demo"
	"github.com/alluviumdb/alluvium/security/certs"
)

// startStandalone returns a function that starts all roles. If cfg.Demo is set, that function also
// starts the demo stream, creates the demo's dashboard and prints to out where to connect.
func startStandalone(out io.Writer, live demo.LiveOptions) func(context.Context, node.Config) (*node.Node, error) {
	return func(ctx context.Context, cfg node.Config) (*node.Node, error) {
		n, err := node.StartStandalone(ctx, cfg)
		if err != nil || !cfg.Demo {
			return n, err
		}
		if _, err := demo.StartLive(ctx, n, cfg.DataDir, live, cfg.Logger); err != nil {
			n.Close()
			return nil, err
		}
		scheme, addr, _ := strings.Cut(n.URL("controller-addr"), "://")
		base := scheme + "://" + localAddr(addr)
		api := &rest.Client{Address: base, User: "admin", Password: cfg.AdminPassword}
		if cfg.ClusterCerts != "" {
			api.SetCredentials(&rest.Credentials{CA: filepath.Join(cfg.ClusterCerts, certs.CAFile)})
		}
		if err := demoDashboard(ctx, api); err != nil {
			cfg.Logger.Warn("could not create the demo dashboard", "err", err)
		}
		_, port, _ := net.SplitHostPort(n.Addr("pg-addr"))
		fmt.Fprintf(out, `
Alluvium is running and ingesting a stream of orders into the table web_transactions.

  console         %s
  dashboard       %s/ui/dashboards/%s
  SQL             bin/alluvium sql --port %s    (or psql -h 127.0.0.1 -p %s -U admin alluvium)
  more examples   bin/alluvium demo

Press Ctrl-C to stop. The data is stored in %s.

`, base, base, webTransactions, port, port, cfg.DataDir)
		return n, nil
	}
}

// localAddr returns the address at which local clients reach a listener.
func localAddr(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); err == nil && ip != nil && ip.IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return addr
}

// demoDashboard creates the demo's dashboard. It does nothing if the dashboard exists, because a
// user may have edited it, or if the admin user is denied access.
func demoDashboard(ctx context.Context, api *rest.Client) error {
	all, err := demo.Examples()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(e *demo.Example) bool { return e.Name == webTransactions })
	if i < 0 {
		return errors.New("could not find the built-in example " + webTransactions)
	}
	err = api.Do(ctx, http.MethodPut, "/v1/dashboards/"+webTransactions+"?version=0", all[i].Dashboard, nil)
	if rest.HasStatus(err, http.StatusConflict) || rest.HasStatus(err, http.StatusUnauthorized) || rest.HasStatus(err, http.StatusForbidden) {
		return nil
	}
	return err
}
