package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/app"
)

func newServe() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run the server; SIGTERM stops it and SIGHUP reloads the configuration",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			signals := make(chan os.Signal, 4)
			signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
			defer signal.Stop(signals)
			c := app.Config{Settings: settingsOf(cmd, &file), SettingsFile: file, Log: cmd.ErrOrStderr(), Version: release(), OwnsProcess: true}
			if terminal, ok := terminalOf(cmd.ErrOrStderr()); ok {
				welcomeWhenReady(&c, &escapingWriter{w: terminal})
			}
			return runWithSignals(app.Run, c, signals)
		},
	}
	cmd.Flags().StringVar(&file, "config", "", "YAML file with Strandline's settings; flags take precedence over it. For a prometheus.yml, use --config.file")
	addSettingFlags(cmd)
	return cmd
}

// runWithSignals calls run and translates signals for it. SIGHUP reloads the settings, and any other
// signal starts a graceful shutdown. A signal during the shutdown returns errForced immediately.
func runWithSignals(run func(context.Context, app.Config) error, c app.Config, signals <-chan os.Signal) error {
	ctx, stop := context.WithCancelCause(context.Background())
	defer stop(nil)
	reload := make(chan struct{}, 1)
	c.Reload = reload
	c.OnStopping = func() { stop(nil) } // POST /-/quit counts as the first signal
	done := make(chan error, 1)
	go func() { done <- run(ctx, c) }()
	for {
		select {
		case err := <-done:
			return err
		case s := <-signals:
			switch {
			case s == syscall.SIGHUP:
				select {
				case reload <- struct{}{}:
				default: // a reload is already pending
				}
			case ctx.Err() != nil:
				return errForced
			default:
				stop(errors.New(s.String()))
			}
		}
	}
}
