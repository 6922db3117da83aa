package client

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	qlive "github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/live"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/vfs"
)

// TestMain starts the goroutine with which fasthttp updates the Date header. It never ends, so it must not start in a
// synctest bubble. Server.NoDefaultDate would not prevent that, because an error response resets the header.
func TestMain(m *testing.M) {
	new(fasthttp.ResponseHeader).Header()
	os.Exit(m.Run())
}

// node is a restartable server with the real storage engine, for use in a synctest bubble.
type node struct {
	t           *testing.T
	dir         string
	fs          vfs.FS
	opts        qlive.Options
	feedBuffer  int          // 0: as requested
	queryStatus atomic.Int32 // if not 0, the response to all queries
	db          *engine.DB
	stop        func()
	mu          struct {
		sync.Mutex
		server *fasthttp.Server // nil: unreachable
		conns  []net.Conn
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newNode(t *testing.T, opts qlive.Options, feedBuffer int) *node {
	n := &node{t: t, dir: t.TempDir(), fs: vfs.NewMem(), opts: opts, feedBuffer: feedBuffer}
	n.start()
	t.Cleanup(func() { n.stop() })
	return n
}

func (n *node) start() {
	db, err := engine.Open(n.dir, &engine.Options{FS: n.fs, Retention: -1, Shards: 2})
	check(n.t, err)
	n.db = db
	q, err := query.New(db, nil)
	check(n.t, err)
	hub, err := qlive.New(n, db, q, &n.opts)
	check(n.t, err)
	push, err := live.New(hub, nil)
	check(n.t, err)
	queries := api.New(db, q, nil)
	n.setServer(&fasthttp.Server{KeepHijackedConns: true, Handler: func(rc *fasthttp.RequestCtx) {
		path := string(rc.Path())
		if status := n.queryStatus.Load(); status != 0 && path != "/api/v1/live" {
			rc.SetStatusCode(int(status))
			return
		}
		rc.SetUserValue(scope.Key{}, (*scope.Scope)(nil))
		for _, r := range append(push.Routes(), queries.Routes()...) {
			switch {
			case r.Path != path:
			case r.Handler != nil:
				r.Handler(rc)
			default:
				queries.Respond(rc, &r)
			}
		}
	}})
	n.stop = func() {
		n.setServer(nil)
		check(n.t, errors.Join(push.Close(context.Background()), hub.Close(), queries.Close(), db.Close()))
	}
}

// Subscribe implements model.Feeder, with a buffer that a backlog can overflow.
func (n *node) Subscribe(ctx context.Context, req *model.FeedRequest) (model.Feed, error) {
	if n.feedBuffer > 0 {
		req.Buffer = n.feedBuffer
	}
	return n.db.Subscribe(ctx, req)
}

// setServer closes all connections, and returns the previous server.
func (n *node) setServer(s *fasthttp.Server) *fasthttp.Server {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.mu.conns {
		_ = c.Close()
	}
	old := n.mu.server
	n.mu.server = s
	n.mu.conns = nil
	return old
}

func (n *node) dial(context.Context, string, string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	server := n.mu.server
	if server == nil {
		return nil, errors.New("connection refused")
	}
	ours, theirs := net.Pipe()
	n.mu.conns = append(n.mu.conns, theirs)
	go func() { _ = server.ServeConn(theirs) }()
	return ours, nil
}

func (n *node) connect(o *Options) *Client {
	c, err := newClient([]string{"http://localhost"}, o, n.dial)
	check(n.t, err)
	n.t.Cleanup(func() { check(n.t, c.Close()) })
	return c
}

type sample struct {
	name, instance string
	t              time.Time
	v              float64
}

func batchOf(samples []sample) *model.Batch {
	b := &model.Batch{}
	for i, s := range samples {
		key := model.AppendKey(nil, labels.FromStrings("__name__", s.name, "instance", s.instance))
		b.Series = append(b.Series, model.BatchSeries{Key: key, From: i, To: i + 1})
		b.T = append(b.T, s.t.UnixMilli())
		b.V = append(b.V, s.v)
	}
	return b
}

func (n *node) write(samples ...sample) {
	res, err := n.db.Append(n.t.Context(), batchOf(samples))
	if err != nil || len(res.Rejected) > 0 {
		n.t.Fatal(err, res.Rejected)
	}
}
