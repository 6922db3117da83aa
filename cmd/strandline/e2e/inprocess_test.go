package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/app"
	"github.com/strandline-db/strandline/server/config"
)

// serveInProcess is like serve, for tests that use only the API. The server has no process, so it cannot be killed.
func serveInProcess(t *testing.T, dir string, args ...string) *strandline {
	t.Helper()
	addr := freeAddr(t)
	s := &strandline{child: startInProcess(t, serveArgs(addr, dir, args...)), base: "http://" + addr}
	awaitReady(t, s.child, s.base+"/-/ready")
	return s
}

// newTrioInProcess is like newTrio, with nodes as in serveInProcess.
func newTrioInProcess(t *testing.T, more func(name string) []string) *trio {
	t.Helper()
	c := &trio{dir: t.TempDir(), more: more, inProcess: true}
	c.place(t)
	c.form(t)
	return c
}

// startInProcess runs a serve command until the test ends, and requires it to shut down without an error.
func startInProcess(t *testing.T, command []string) *child {
	t.Helper()
	flags := map[string]string{}
	for args := command[1:]; len(args) > 0; args = args[1:] {
		name, value, joined := strings.Cut(strings.TrimPrefix(args[0], "--"), "=")
		if !joined {
			value, args = args[1], args[1:]
		}
		flags[name] = value
	}
	settings := func() (_ *config.Config, err error) {
		var file []byte
		if name := flags["config"]; name != "" {
			if file, err = os.ReadFile(name); err != nil {
				return nil, err
			}
		}
		return config.Load(file, flags)
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	c := &child{name: fmt.Sprint("the server at ", flags["listen"]), log: log.Name(), exited: make(chan struct{})}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer close(c.exited)
		defer log.Close()
		c.err = app.Run(ctx, app.Config{Settings: settings, Log: log})
	}()
	t.Cleanup(func() {
		cancel()
		if err := c.awaitExit(t); err != nil || t.Failed() {
			t.Errorf("%s returned %v and wrote:\n%s", c.name, err, c.tail())
		}
	})
	return c
}
