package main

import (
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/demo"
)

func newDemo() *cobra.Command {
	var o demo.Options
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a temporary server with the generated metrics of a small shop",
		Long: `Run a temporary server with a week of generated metrics for a small shop, a live dashboard, rules and an SLO.
An incident begins after one minute. Open its alert and click "What else changed?" to find the cause.

The demo reads no configuration. It stores its data in a temporary directory, which it deletes when it stops.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// The directory must also be deleted if the terminal or a pipe is closed.
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
			defer stop()
			signal.Ignore(syscall.SIGPIPE)

			o.AnyPort = !cmd.Flags().Changed("listen")
			o.Version = release()
			o.Out = cmd.OutOrStdout()
			o.Log = cmd.ErrOrStderr()
			return demo.Run(ctx, &o)
		},
	}

	cmd.Flags().StringVar(&o.Listen, "listen", demo.DefaultListen, "address of the web UI and the API; if the default port is in use, a free one is selected")
	cmd.Flags().BoolVar(&o.Insecure, "insecure", false, "allow a non-loopback address, which gives everyone who can connect full access to the demo")
	cmd.Flags().StringSliceVar(&o.Hosts, "hosts", nil, "public host names under which the demo can be opened, such as demo.example")
	return cmd
}
