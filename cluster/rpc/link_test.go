package rpc

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// slowConn is an end of a connection over which a megabyte comes in a second.
type slowConn struct{ net.Conn }

// Read implements net.Conn.
func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(time.Duration(n) * time.Second >> 20)
	return n, err
}

// slowNetwork connects to who accepts.
type slowNetwork struct{ accept chan net.Conn }

// Listen implements Network.
func (slowNetwork) Listen(string) (net.Listener, error) { return nil, net.ErrClosed }

// Dial implements Network.
func (n slowNetwork) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	a, b := net.Pipe()
	select {
	case n.accept <- slowConn{b}:
		return slowConn{a}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func linkOver(network Network) *Link {
	return NewLink(&LinkOptions{
		Network: network, Buffers: &Buffers{}, Logger: slog.New(slog.DiscardHandler),
		Addresses: func(string) []string { return []string{"n2:1"} },
		Greet:     func(net.Conn, string) error { return nil },
		Warn:      func() bool { return false },
	}, "n2", false)
}

// TestSlowLink: a request and its answer that take longer than a node may be silent are on their
// way, and not lost: to a node of this version and to one of an earlier, which gives no sign of
// life before it has all of a request.
func TestSlowLink(t *testing.T) {
	for _, earlier := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const size = 6 << 20
			network := slowNetwork{make(chan net.Conn)}
			l := linkOver(network)
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan struct{}, 2)
			go func() { l.Run(ctx); ended <- struct{}{} }()
			go func() {
				defer func() { ended <- struct{}{} }()
				conn := <-network.accept
				w := NewWire(conn, &Buffers{})
				if !earlier {
					w.TellLife()
				}
				go func() { _ = w.Write() }()
				_ = w.Read(func(m *Message) { w.Answer(&Message{Kind: KindAnswer, ID: m.ID, Data: m.Data}) })
				w.Close()
			}()
			got, err := l.Call(ctx, KindAppend, 1, make([]byte, size))
			if err != nil || len(got) != size {
				t.Errorf("earlier version %t: %d bytes, %v", earlier, len(got), err)
			}
			cancel()
			<-ended
			<-ended
		})
	}
}

// TestPeerThatHangs: one that takes connections and says nothing does not answer, until it does.
func TestPeerThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := slowNetwork{make(chan net.Conn)}
		l := linkOver(network)
		go l.Run(t.Context())
		<-network.accept
		synctest.Wait()
		l.Ping()
		w := NewWire(<-network.accept, &Buffers{}) // it has given up the first connection
		defer w.Close()
		if synctest.Wait(); !l.Up() || l.Answers() {
			t.Errorf("up %v, answers %v", l.Up(), l.Answers())
		}
		go func() { _ = w.Write() }()
		go func() { _ = w.Read(func(m *Message) { w.Answer(&Message{Kind: KindAnswer, ID: m.ID}) }) }()
		if time.Sleep(SilenceTimeout); !l.Answers() {
			t.Error("it is still taken for silent")
		}
	})
}

// TestSignsOfLife: a node of an earlier version that sends a large request hears of the one which
// gets it. It takes a node for silent of which no message comes.
func TestSignsOfLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		from, to := NewWire(slowConn{a}, &Buffers{}), NewWire(slowConn{b}, &Buffers{})
		to.TellLife()
		for _, w := range []*Wire{from, to} {
			go func() { _ = w.Write() }()
		}
		heard := time.Now()
		go func() {
			_ = from.Read(func(m *Message) {
				if since := time.Since(heard); m.Kind != KindAnswer || m.ID != 0 || since > SilenceTimeout/2 {
					t.Errorf("message %d of kind %d after %v", m.ID, m.Kind, since)
				}
				heard = time.Now()
			})
		}()
		done := make(chan struct{})
		go func() {
			_ = to.Read(func(*Message) { close(done) })
		}()
		if err := from.Send(&Message{Kind: KindAppend, ID: 1, Data: make([]byte, 6<<20)}); err != nil {
			t.Fatal(err)
		}
		<-done
		synctest.Wait() // orders the other reader's last write to heard before this read
		if time.Since(heard) > SilenceTimeout {
			t.Errorf("nothing was heard for the last %v", time.Since(heard))
		}
		from.Close()
		to.Close()
	})
}

// TestUrgentFirst: what tells that a node lives does not wait behind all that is to be sent.
func TestUrgentFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		from, to := NewWire(a, &Buffers{}), NewWire(slowConn{b}, &Buffers{})
		go func() { _ = from.Write() }()
		var got []uint64
		done := make(chan struct{})
		go func() {
			_ = to.Read(func(m *Message) {
				if got = append(got, m.ID); len(got) == 6 {
					close(done)
				}
			})
		}()
		for id := range uint64(5) {
			if err := from.Send(&Message{Kind: KindAppend, ID: id, Data: make([]byte, 3<<20)}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second) // the first is on its way
		if err := from.Send(&Message{Kind: KindHeartbeat, ID: 9, Soon: true}); err != nil {
			t.Fatal(err)
		}
		<-done
		if got[1] != 9 {
			t.Errorf("they came as %v", got)
		}
		from.Close()
		to.Close()
	})
}
