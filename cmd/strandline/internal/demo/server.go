package demo

import (
	"context"
	"errors"
	"os"
	"sync/atomic"

	"github.com/strandline-db/strandline/cmd/strandline/app"
	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/server/config"
)

// server is a Strandline server in a temporary directory.
type server struct {
	app *app.Server
	dir string
	api *client.Client

	hasSLO atomic.Bool // see installSLO
}

// startServer starts an empty server, which calls onStopping when it begins to shut down. If it fails, it leaves nothing behind.
func startServer(ctx context.Context, o *Options, onStopping func()) (*server, error) {
	listener, err := listen(o)
	if err != nil {
		return nil, err
	}

	dir, err := os.MkdirTemp("", "strandline-demo-")
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	if err := os.CopyFS(dir, files); err != nil {
		return nil, errors.Join(err, listener.Close(), os.RemoveAll(dir))
	}

	s := &server{dir: dir, api: &client.Client{URL: urlOf(listener)}}
	settings := func() (*config.Config, error) { return s.loadSettings(listener.Addr().String(), o) }
	s.app, err = app.Start(ctx, app.Config{Settings: settings, Listener: listener, Log: o.Log, Version: o.Version, OnStopping: onStopping})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return s, nil
}

// close stops the server and deletes its directory.
func (s *server) close() error {
	s.api.CloseIdleConnections()
	err := s.app.Close()
	return errors.Join(err, os.RemoveAll(s.dir))
}
