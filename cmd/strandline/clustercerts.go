package main

import (
	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/nodecerts"
)

func newCerts() *cobra.Command {
	dir := "certs"
	renew := false
	cmd := &cobra.Command{
		Use:   "certs NODE...",
		Short: "Create a private CA and node certificates for trying out a cluster with TLS",
		Long: `Create a private certificate authority (CA), and a certificate and key for each node name.
An existing CA is reused, so you can add nodes later. Do not copy ca.key to the nodes.
Node certificates are valid for two years. Use --renew to replace them, even while the nodes are running.`,
		Example: "  strandline cluster certs --dir certs n1 n2 n3",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return nodecerts.Create(dir, args, renew, cmd.OutOrStdout())
		},
	}
	cmd.Flags().StringVar(&dir, "dir", dir, "output directory")
	cmd.Flags().BoolVar(&renew, "renew", false, "replace existing node certificates and keys")
	return cmd
}
