package serversim

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/simnet"
	"github.com/strandline-db/strandline/cmd/strandline/app"
	"github.com/strandline-db/strandline/server/config"
)

// server is a node or the standby.
type server struct {
	name, host string
	settings   map[string]string
	log        io.Writer
	dirs       string // contains a data directory for each crash
	crashes    int
	process    *process // nil while the server is down
}

func (s *server) String() string { return s.name }

func (s *server) dataDir() string { return filepath.Join(s.dirs, fmt.Sprint(s.crashes)) }

// process is one run of a server.
type process struct {
	network *simnet.Process
	cancel  context.CancelFunc
	exited  chan error
}

// launch starts a server without waiting for it.
func (d *deployment) launch(s *server) {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{network: d.network.NewProcess(s.host + ":1"), cancel: cancel, exited: make(chan error, 1)}
	s.process = p
	settings := maps.Clone(s.settings)
	settings["data"] = s.dataDir()
	c := app.Config{Network: p.network, Log: s.log, Settings: func() (*config.Config, error) { return config.Load([]byte(sloSettings), settings) }}
	d.background.Go(func() {
		err := app.Run(ctx, c)
		if ctx.Err() == nil {
			d.t.Errorf("%v has exited: %v", s, err)
		}
		p.exited <- err
	})
}

// start starts servers concurrently, and waits until they are ready.
func (d *deployment) start(servers ...*server) {
	for _, s := range servers {
		d.launch(s)
	}
	for _, s := range servers {
		d.await(fmt.Sprint("the readiness of ", s), func() error { return d.call(http.MethodGet, s, "/-/ready", nil) })
		d.starts = append(d.starts, time.Now())
	}
}

// stop shuts a server down gracefully.
func (d *deployment) stop(s *server) {
	s.process.cancel()
	require.NoError(d.t, <-s.process.exited, "the shutdown of %v", s)
	s.process.network.Kill()
	s.process = nil
}

// kill ends servers like SIGKILL.
func (d *deployment) kill(servers ...*server) {
	for _, s := range servers {
		d.crash(s, (*simnet.Process).Kill)
	}
}

// crash ends a server abruptly. Goroutines cannot be killed, so the process is disconnected and shuts down
// unobserved. The next one starts on a copy of the data directory from before that.
func (d *deployment) crash(s *server, disconnect func(*simnet.Process)) {
	synctest.Wait() // Nothing else runs until this goroutine waits or wakes another one.
	previous := s.dataDir()
	s.crashes++
	require.NoError(d.t, copyDir(previous, s.dataDir()))
	fmt.Fprintln(s.log, "The simulation has ended this process. The messages of its shutdown follow.")
	disconnect(s.process.network)
	s.process.cancel()
	s.process = nil
}

// copyDir preserves the modification times, because the server stores the start of an outage in one.
func copyDir(from, to string) error {
	source := os.DirFS(from)
	if err := os.CopyFS(to, source); err != nil {
		return err
	}
	return fs.WalkDir(source, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		return os.Chtimes(filepath.Join(to, name), info.ModTime(), info.ModTime())
	})
}

// promote makes the side of a server the primary.
func (d *deployment) promote(s *server) {
	d.logf("promoting %v", s)
	d.await(fmt.Sprint("the promotion of ", s), func() error { return d.call(http.MethodPost, s, "/api/v1/admin/standby/promote", nil) })
	d.starts = append(d.starts, time.Now())
}

// awaitStandby waits until the side of a server is the standby, and is ready for a promotion.
func (d *deployment) awaitStandby(s *server) {
	d.await(fmt.Sprint(s, " to catch up"), func() error {
		var status struct {
			Role       string
			LagSeconds *float64
			Problems   []string
		}
		if err := d.call(http.MethodGet, s, "/api/v1/status/standby", &status); err != nil {
			return err
		}
		if status.Role != "standby" || status.LagSeconds == nil || len(status.Problems) > 0 {
			return fmt.Errorf("%+v", status)
		}
		if *status.LagSeconds > 10 {
			return fmt.Errorf("the lag is %.0f seconds", *status.LagSeconds)
		}
		return nil
	})
}
