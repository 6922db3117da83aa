package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"

	"github.com/spf13/cobra"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/rollout"
)

// rolloutJobVariable has the name of the Job that runs the command, unless that is a Helm hook. It is not a flag,
// because the chart also runs older images.
const rolloutJobVariable = "STRANDLINE_ROLLOUT_JOB"

func newClusterRollout() *cobra.Command {
	var (
		api                   rolloutAPI
		kubeconfig, namespace string
		drainTo               int
	)
	cmd := &cobra.Command{
		Use:   "rollout STATEFULSET",
		Short: "Replace the outdated pods of a Kubernetes StatefulSet, one at a time and only when it is safe",
		Long: `Replace the outdated pods of a Kubernetes StatefulSet, one at a time and only when it is safe.
After a scale-down, also remove the drained nodes and delete their volumes.
The Helm chart runs this command as a Job.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			draining := cmd.Flags().Changed("drain-to")
			if draining && drainTo < placement.Replication {
				return fmt.Errorf("--drain-to must be at least %d, got %d", placement.Replication, drainTo)
			}
			config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
			if err != nil {
				return fmt.Errorf("failed to configure the Kubernetes client; outside a pod, set --kubeconfig: %w", err)
			}
			kube, err := kubernetes.NewForConfig(config)
			if err != nil {
				return err
			}
			logger := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
			if job := os.Getenv(rolloutJobVariable); job != "" {
				if err := rollout.KeepJobForArgoCD(cmd.Context(), kube.BatchV1().Jobs(namespace), job); err != nil {
					logger.Warn("failed to keep the Job after it has finished, so Argo CD may not see its result", "job", job, "err", err)
				}
			}
			r := &rollout.Rollout{Apps: kube.AppsV1(), Core: kube.CoreV1(), Namespace: namespace, StatefulSet: args[0],
				Cluster: &api, Server: client.Redact(api.URL), Timeout: api.Timeout, Logger: logger}
			if draining {
				return r.Drain(cmd.Context(), drainTo)
			}
			return r.Finish(cmd.Context())
		},
	}
	fl := cmd.Flags()
	serverFlag(fl, &api.URL, "http://127.0.0.1:9595", "URL of the cluster's Service; may contain user:password@")
	fl.StringVar(&api.TokenFile, "token-file", "", "file that contains a bearer token with the admin role")
	addTimeoutFlag(cmd, fl, &api.Client)
	fl.StringVar(&kubeconfig, "kubeconfig", "", "kubeconfig file; by default, the pod's service account is used")
	fl.StringVar(&namespace, "namespace", "default", "namespace of the StatefulSet")
	fl.IntVar(&drainTo, "drain-to", 0, "instead of replacing pods, move all data to this number of pods, to prepare a scale-down")
	return cmd
}

// rolloutAPI implements rollout.Cluster.
type rolloutAPI struct{ client.Client }

func (c *rolloutAPI) Status(ctx context.Context) (*cluster.Status, error) {
	defer c.CloseIdleConnections() // the next request may reach a node that is better connected
	s := &cluster.Status{}
	err := c.Get(ctx, "/api/v1/cluster/status", nil, s)
	if client.StatusOf(err) == http.StatusUnauthorized {
		return nil, fmt.Errorf("the running pods reject the admin token of this revision; add it as another line "+
			"to the key admin of the Secret that they mount, and the rollout continues: %w", err)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (c *rolloutAPI) Change(ctx context.Context, action, node string) error {
	_, err := c.Client.Change(ctx, adminPath+action, url.Values{"node": {node}})
	return err
}
