package admincmd

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

// NewPreStop returns the `prestop` command.
func NewPreStop() *cobra.Command {
	c, k := &rest.Client{}, &kubeClient{}
	var instance, pod string
	cmd := &cobra.Command{
		Use:   "prestop",
		Short: "Kubernetes preStop hook: drain a server before a scale-down",
		Long: `Run as the preStop hook of a server pod in a StatefulSet.

If the pod is restarting, or all servers are stopping, the command returns immediately because
the server keeps its disk. If the StatefulSet was scaled down and the pod will not return, the
command drains the server and waits until other servers serve all of its segments.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if pod == "" {
				// On error, the name stays empty, which isScaledDown rejects.
				pod, _ = os.Hostname()
			}
			leaves, err := isScaledDown(cmd.Context(), k, pod)
			if err != nil {
				return fmt.Errorf("could not determine whether pod %s is being removed: %w", pod, err)
			}
			if !leaves {
				return nil
			}
			if err := cli.Drain(cmd, c, instance, true); err != nil {
				return err
			}
			// Unregister the server. Otherwise a pod that reuses its name after a scale-up would
			// start out drained.
			return cli.DoWithRetry(cmd, c, "DELETE", "/instances/"+url.PathEscape(instance), nil)
		},
	}
	cli.AddClientFlags(cmd, c)
	addKubernetesFlags(cmd, k)
	cmd.Flags().StringVar(&instance, "instance", "", "ID of the server, such as Server_10.0.0.7_8098")
	cmd.Flags().StringVar(&pod, "pod", "", "name of the pod (default: the host name)")
	cmd.MarkFlagRequired("instance")
	return cmd
}

// isScaledDown reports whether a pod is being removed permanently while other pods of its
// StatefulSet remain to take over its segments.
func isScaledDown(ctx context.Context, k *kubeClient, pod string) (bool, error) {
	dash := strings.LastIndexByte(pod, '-')
	ordinal, err := strconv.Atoi(pod[dash+1:])
	if dash < 0 || err != nil {
		return false, fmt.Errorf("%q is not a StatefulSet pod name", pod)
	}
	set, err := k.statefulSet(ctx, pod[:dash])
	if err != nil {
		return false, err
	}
	stay := set.Spec.Replicas > 0 && set.Metadata.DeletionTimestamp == nil
	return stay && ordinal >= set.Spec.Ordinals.Start+set.Spec.Replicas, nil
}
