package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// ErrPeer wraps what a peer answered as an error.
var ErrPeer = errors.New("peer")

// ErrDown: there is no connection to the peer.
var ErrDown = fmt.Errorf("%w: no connection to the node", model.ErrUnavailable)

// ErrHungUp: where a node should be is something else, or one that shows this one the door.
var ErrHungUp = errors.New("the peer closed the connection without responding: either the address is not its cluster-listen address, or it rejected this node (see its server log)")

// ErrSilent: the peer has not answered for some time.
var ErrSilent = fmt.Errorf("%w: the node is not responding", model.ErrUnavailable)

// SilenceTimeout is how long a peer may answer nothing while requests wait, not even a hello.
const SilenceTimeout = 1500 * time.Millisecond

// LinkOptions are what the links of a node have in common.
type LinkOptions struct {
	Network Network
	Buffers *Buffers // for large frames
	Logger  *slog.Logger
	// Addresses returns where a node may listen, the best guess first. What is not a node's name is
	// an address.
	Addresses func(to string) []string
	// Greet says on a new connection who dials; name is empty if only an address is known.
	Greet func(conn net.Conn, name string) error
	// RequireProtocol is called before Greet, and may be nil. If it returns an error, the peer must send KindProtocol before
	// its first response. Otherwise, the link counts as disconnected, and its requests fail with that error.
	RequireProtocol func(to string) error
	// AcceptProtocol reports whether the body of a KindProtocol is acceptable. If it is not, the link behaves as if the peer
	// had not sent the message. If AcceptProtocol is nil, every body is acceptable.
	AcceptProtocol func(body []byte) bool
	// Gone is called when the host of a node says that nobody listens there any more.
	Gone func(to string)
	// Warn tells whether it may be warned now of nodes that refuse this one.
	Warn func() bool
	// Errors are the errors that errors.Is recognizes in a peer's response. The position of an error is
	// its code in the protocol, so the list must match the peer's Wire.Errors and may only grow at the end.
	Errors []error
	// Traffic returns the counters for the connections to a node. It may be nil.
	Traffic func(name string) *Traffic
}

// Link is the connection to one peer on which our requests go. It connects again by
// itself; what waits when a connection ends fails with ErrDown.
type Link struct {
	o     *LinkOptions
	to    string        // a node's name, or an address
	gone  bool          // nobody listens there; run's own
	shut  int           // attempts in a row that found the door shut; run's own
	skip  int           // addresses that the next dial tries last; used only by Run
	bulk  bool          // for what is large, in frames of lent buffers
	tried chan struct{} // closed when the first attempt to connect has ended
	mu    struct {
		sync.Mutex
		w       *Wire // nil: not connected
		next    uint64
		pending map[uint64]request
		heard   time.Time // when the last answer came, or when something began to wait for one
		since   time.Time // when the last connection was established
		why     error     // the last connection ended, or there was none
		mute    bool      // a connection was closed for silence, and no answer has come since

		protocol []byte // the body of the connection's KindProtocol, or nil
		rejected error  // from RequireProtocol, once the peer has responded on this connection without that message
	}
}

// request waits for an answer.
type request struct {
	kind  Kind
	done  func([]byte, error)
	frame *[]byte // see Send
}

// NewLink returns the link to a node, or to an address. With bulk it is for what is large, in
// frames of lent buffers.
func NewLink(o *LinkOptions, to string, bulk bool) *Link {
	l := &Link{o: o, to: to, bulk: bulk, tried: make(chan struct{})}
	l.mu.pending, l.mu.heard = map[uint64]request{}, time.Now()
	return l
}

// Run keeps the link connected until ctx ends.
func (l *Link) Run(ctx context.Context) {
	const minWait, maxWait = 20 * time.Millisecond, 500 * time.Millisecond
	failures := 0
	tried := sync.OnceFunc(func() { close(l.tried) })
	defer tried()
	for ctx.Err() == nil {
		began := time.Now()
		err := l.session(ctx, tried)
		l.failPending(err)
		tried()
		if refused := errors.Is(err, syscall.ECONNREFUSED); refused && !l.gone {
			l.o.Gone(l.to)
			l.gone = true
		} else if !refused {
			l.gone = false
		}

		// The first attempt after a lasting connection is immediate, because its refusal starts the elections.
		failures++
		if time.Since(began) > maxWait {
			failures = 0
		}
		l.o.Logger.Log(ctx, l.levelOf(err), "cluster: connection closed", "peer", l.to, "err", oneLine(err))
		clock.Sleep(ctx, clock.Real{}, clock.Backoff(minWait, maxWait, failures))
	}
}

// shutOften is how many attempts in a row must find the door shut for a warning: a node that
// is just starting or stopping may shut it once.
const shutOften = 3

// levelOf is how a connection's end is logged. That a node is down is for its own log to say. One
// that is there may refuse this node, or be another than it should. Of that this node warns, since
// it may be itself that is set up wrongly.
func (l *Link) levelOf(err error) slog.Level {
	if !errors.Is(err, ErrHungUp) && !errors.Is(err, ErrTLS) {
		l.shut = 0
		return slog.LevelDebug
	}
	if l.shut++; l.shut >= shutOften && l.o.Warn() {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

// oneLine is an error's text without the line breaks of errors.Join.
func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// session is one connection from dial to end; tried is called when it stands.
func (l *Link) session(ctx context.Context, tried func()) error {
	conn, name, err := l.dial(ctx)
	if err != nil {
		return err
	}
	w := NewWire(conn, l.o.Buffers)
	w.lends = l.bulk
	w.sent = l.noteAlive
	w.came = l.noteAlive
	if name != "" && l.o.Traffic != nil {
		w.Traffic = l.o.Traffic(name)
	}
	defer w.Close()
	var errNoProtocol error // nil if the peer may respond
	if l.o.RequireProtocol != nil {
		errNoProtocol = l.o.RequireProtocol(l.to)
	}
	if err := l.o.Greet(conn, name); err != nil {
		return errors.Join(ErrHungUp, err)
	}
	stop := context.AfterFunc(ctx, w.Close)
	defer stop()
	l.mu.Lock()
	l.mu.w, l.mu.since = w, time.Now()
	l.mu.Unlock()
	tried()
	wrote := make(chan error, 1)
	go func() { wrote <- w.Write(); w.Close() }()
	watched := make(chan struct{})
	ended := make(chan struct{})
	go func() { defer close(watched); l.watch(w, ended) }()
	silent := ErrHungUp
	err = w.Read(func(m *Message) {
		if m.Kind == KindProtocol { // not a response, so it does not show that the peer handles requests
			if l.o.AcceptProtocol == nil || l.o.AcceptProtocol(m.Data) {
				l.setProtocol(m.Data)
				errNoProtocol = nil
			}
			return
		}
		silent = nil
		l.skip = 0
		l.answer(m, errNoProtocol)
	})
	if silent != nil && l.overdue(SilenceTimeout) { // it did not hang up: watch did
		silent = ErrSilent
	}
	close(ended)
	<-watched
	w.Close()
	return errors.Join(silent, err, <-wrote)
}

// failPending fails what waits for a connection that has ended.
func (l *Link) failPending(why error) {
	l.mu.Lock()
	l.mu.w, l.mu.why = nil, why
	l.mu.protocol = nil
	l.mu.rejected = nil
	lost := l.mu.pending
	l.mu.pending = map[uint64]request{}
	l.mu.Unlock()
	for _, r := range lost {
		r.done(nil, ErrDown)
	}
}

func (l *Link) setProtocol(body []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.protocol = bytes.Clone(body)
	l.mu.rejected = nil
}

// Protocol returns the body of the KindProtocol that the peer has sent on the current connection, or nil. The
// caller must not modify it.
func (l *Link) Protocol() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.protocol
}

// Awaited returns the name of the peer, followed by the reason if the link is disconnected.
func (l *Link) Awaited() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.rejected != nil {
		return fmt.Sprintf("%s (%v)", l.to, l.mu.rejected)
	}
	if l.mu.w != nil || l.mu.why == nil {
		return l.to
	}
	return fmt.Sprintf("%s (%s)", l.to, oneLine(l.mu.why))
}

// dial connects to the first address that accepts a connection. If the previous connection ended without a
// response, it starts after that connection's address, which may now belong to another node. The error is
// ECONNREFUSED only if nothing listens at any of the addresses.
func (l *Link) dial(ctx context.Context) (_ net.Conn, name string, err error) {
	if !strings.Contains(l.to, ":") {
		name = l.to
	}
	addresses := l.o.Addresses(l.to)
	for i := range addresses {
		at := (l.skip + i) % len(addresses)
		dctx, cancel := context.WithTimeout(ctx, time.Second)
		conn, derr := l.o.Network.Dial(dctx, name, addresses[at])
		cancel()
		if derr == nil {
			l.skip = at + 1
			return conn, name, nil
		}
		if err == nil || !errors.Is(derr, syscall.ECONNREFUSED) {
			err = derr
		}
	}
	if err == nil {
		err = fmt.Errorf("%w: the address of node %s is unknown", ErrDown, l.to)
	}
	return nil, name, err
}

// watch closes a connection on which requests wait and no answer comes: after a
// partition TCP alone would take much longer to notice, and to try again.
func (l *Link) watch(w *Wire, ended <-chan struct{}) {
	for {
		select {
		case <-ended:
			return
		case <-time.After(clock.UntilMultiple(time.Now(), SilenceTimeout/2)):
		}
		if l.overdue(SilenceTimeout) {
			l.mu.Lock()
			l.mu.mute = true
			l.mu.Unlock()
			w.Close()
			return
		}
		if l.overdue(SilenceTimeout/3) || !l.Answers() { // pending requests can take long, but a ping does not
			l.Ping()
		}
	}
}

// noteAlive notes a sign of life of the peer.
func (l *Link) noteAlive() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.heard = time.Now()
}

// answer delivers a response, or rejected instead if that is not nil. A response without a request only shows that the
// peer is alive.
func (l *Link) answer(m *Message, rejected error) {
	l.mu.Lock()
	l.mu.heard = time.Now()
	l.mu.mute = false
	l.mu.rejected = rejected
	r := l.mu.pending[m.ID]
	delete(l.mu.pending, m.ID)
	if r.frame != nil {
		*r.frame = m.frame
	}
	l.mu.Unlock()
	switch {
	case r.done == nil: // given up meanwhile
	case rejected != nil:
		r.done(nil, rejected)
	case m.Kind == KindError:
		r.done(nil, PeerError(l.o.Errors, m.Group, string(m.Data)))
	default:
		r.done(m.Data, nil)
	}
}

// Start sends a request; done is called once, from another goroutine or this one.
func (l *Link) Start(k Kind, group uint64, data []byte, done func([]byte, error)) (id uint64) {
	return l.Send(&Message{Kind: k, Group: group, Data: data}, nil, done)
}

// Send is like Start for a message, whose ID it sets. If frame is not nil, it receives the buffer of the response before done is
// called, provided that this buffer may be returned to the pool.
func (l *Link) Send(m *Message, frame *[]byte, done func([]byte, error)) (id uint64) {
	l.mu.Lock()
	w := l.mu.w
	if w == nil {
		l.mu.Unlock()
		done(nil, ErrDown)
		return 0
	}
	if err := l.mu.rejected; err != nil && m.Kind != KindHello { // pings detect the end of the peer's process
		l.mu.Unlock()
		done(nil, err)
		return 0
	}
	if len(l.mu.pending) == 0 {
		l.mu.heard = time.Now()
	}
	l.mu.next++
	id = l.mu.next
	m.ID = id
	m.Soon = m.Kind.soon()
	l.mu.pending[id] = request{m.Kind, done, frame}
	l.mu.Unlock()
	send := w.Send
	if m.logged() {
		send = w.sendExpected
	}
	if err := send(m); err != nil {
		if l.forget(id) {
			done(nil, fmt.Errorf("%w: %w", model.ErrUnavailable, err))
		}
	}
	return id
}

// expect tells the connection that so many requests with something for the peer's log are
// about to come, so that they share a frame.
func (l *Link) expect(n int) {
	l.mu.Lock()
	w := l.mu.w
	l.mu.Unlock()
	if w != nil {
		w.expect(n)
	}
}

// Expect tells the connections that so many requests each are about to come; see Wire.expect.
func Expect(links map[*Link]int) {
	for l, n := range links {
		if n > 1 {
			l.expect(n)
		}
	}
}

// forget gives a request up; false if its answer has come.
func (l *Link) forget(id uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, waiting := l.mu.pending[id]
	delete(l.mu.pending, id)
	return waiting
}

// leave gives a request up, but for its answer, which is for late; false if that has come.
func (l *Link) leave(id uint64, late func([]byte, error)) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	r, waiting := l.mu.pending[id]
	if waiting {
		l.mu.pending[id] = request{kind: r.kind, done: late}
	}
	return waiting
}

// Reply is the answer to a request, or why there is none.
type Reply struct {
	Data []byte
	Err  error
}

// Call sends a request and waits for the answer, or for ctx.
func (l *Link) Call(ctx context.Context, k Kind, group uint64, data []byte) ([]byte, error) {
	return l.CallFor(ctx, nil, nil, k, group, data)
}

// CallFor is like Call, with frame as in Send. If ctx is canceled first and late is not nil, late receives
// the eventual response or error.
func (l *Link) CallFor(ctx context.Context, frame *[]byte, late func([]byte, error), k Kind, group uint64, data []byte) (_ []byte, err error) {
	m := &Message{Kind: k, Group: group, Data: data}
	end := l.Trace(OriginOf(ctx), m)
	defer func() { end(err) }()
	select {
	case <-l.tried: // a new link is given the time to connect
	case <-ctx.Done():
	}
	ch := make(chan Reply, 1)
	id := l.Send(m, frame, func(b []byte, err error) { ch <- Reply{b, err} })
	select {
	case r := <-ch:
		return r.Data, r.Err
	case <-ctx.Done():
		if late == nil {
			l.forget(id)
		} else if !l.leave(id, late) {
			r := <-ch
			late(r.Data, r.Err)
		}
		cause := context.Cause(ctx)
		if errors.Is(cause, model.ErrOverloaded) || errors.Is(cause, model.ErrLimit) {
			return nil, cause // The caller has reached a limit, which is not a failure of the peer.
		}
		return nil, fmt.Errorf("%w: no response from %s: %w", model.ErrUnavailable, l.to, cause)
	}
}

// Silent reports whether the link is disconnected, or has had pending requests and received nothing for longer than wait.
func (l *Link) Silent(wait time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.upLocked() || l.overdueLocked(wait)
}

// overdue reports whether the link has had pending requests and received nothing for longer than wait.
func (l *Link) overdue(wait time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.overdueLocked(wait)
}

func (l *Link) overdueLocked(wait time.Duration) bool {
	return len(l.mu.pending) > 0 && time.Since(l.mu.heard) > wait
}

// GiveUpWrites ends the writes that wait for a peer that has been silent for some time:
// they can be sent elsewhere.
func (l *Link) GiveUpWrites(wait time.Duration) {
	if !l.Silent(wait) {
		return
	}
	l.mu.Lock()
	var lost []request
	for id, r := range l.mu.pending {
		if r.kind.written() {
			delete(l.mu.pending, id)
			lost = append(lost, r)
		}
	}
	l.mu.Unlock()
	for _, r := range lost {
		r.done(nil, ErrSilent)
	}
}

// Up reports whether the link is connected to a peer that it has not rejected.
func (l *Link) Up() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.upLocked()
}

func (l *Link) upLocked() bool { return l.mu.w != nil && l.mu.rejected == nil }

// Answers is Up, unless the peer has fallen silent: the host of a node that hangs, or a proxy before
// it, still takes connections.
func (l *Link) Answers() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.upLocked() && !l.mu.mute
}

// IdleSinceConnect reports whether l has been unused since before other established its last connection.
func (l *Link) IdleSinceConnect(other *Link) bool {
	other.mu.Lock()
	since := other.mu.since
	other.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.heard.Before(since)
}

// Ping asks for a sign of life and does not wait for it.
func (l *Link) Ping() { l.Start(KindHello, 0, nil, func([]byte, error) {}) }

// Drop ends the connection; another follows.
func (l *Link) Drop() {
	l.mu.Lock()
	w := l.mu.w
	l.mu.Unlock()
	if w != nil {
		w.Close()
	}
}
