package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

// serverFlag adds the flag that names a server, by URL or, as people type it, by host and port.
func serverFlag(fl *pflag.FlagSet, at *string, def, help string) {
	*at = def
	fl.Var((*serverURL)(at), "server", help)
}

// addClientFlags adds the flags for the server of a command. Other clients of the command get the same timeout.
func addClientFlags(cmd *cobra.Command, fl *pflag.FlagSet, serverHelp string, c *client.Client, others ...*client.Client) {
	serverFlag(fl, &c.URL, "http://127.0.0.1:9595", serverHelp+"; may contain user:password@")
	fl.StringVar(&c.TokenFile, "token-file", "", "file that contains a bearer token")
	addTimeoutFlag(cmd, fl, append(others, c)...)
}

// addTimeoutFlag adds --response-timeout, and makes the clients report on standard error when they wait.
func addTimeoutFlag(cmd *cobra.Command, fl *pflag.FlagSet, clients ...*client.Client) {
	var targets timeoutFlag
	for _, c := range clients {
		c.Timeout = client.DefaultTimeout
		c.Notify = func(message string) { fmt.Fprintln(cmd.ErrOrStderr(), "note:", message) }
		targets = append(targets, &c.Timeout)
	}
	targets.register(fl)
}

// timeoutFlag is a positive duration that is stored in one or more variables.
type timeoutFlag []*time.Duration

func (t timeoutFlag) register(fl *pflag.FlagSet) {
	fl.Var(t, "response-timeout", "maximum time to wait for a server that has stopped responding; it does not limit long operations")
}

// String implements pflag.Value.
func (t timeoutFlag) String() string { return t[0].String() }

// Set implements pflag.Value.
func (t timeoutFlag) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil || d < time.Millisecond || d > 24*time.Hour {
		return errors.New("expected a duration from 1ms to 24h, such as 30s")
	}
	for _, target := range t {
		*target = d
	}
	return nil
}

// Type implements pflag.Value.
func (timeoutFlag) Type() string { return "duration" }

// serverURL is the value of a flag that specifies a server.
type serverURL string

var _ pflag.Value = (*serverURL)(nil)

// String implements pflag.Value.
func (u *serverURL) String() string { return string(*u) }

// Set implements pflag.Value; it never fails.
func (u *serverURL) Set(s string) error {
	*u = serverURL(withScheme(s))
	return nil
}

// Type implements pflag.Value.
func (u *serverURL) Type() string { return "string" }

// withScheme returns the URL that is meant.
func withScheme(s string) string {
	if s == "" || strings.Contains(s, "://") {
		return s
	}
	return "http://" + s
}
