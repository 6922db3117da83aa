package rpc

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// On a connection, in both directions, after the greeting (see package cluster):
//
//	frame:   length (4 bytes), CRC-32C of the body (4 bytes), body
//	body:    messages one after another
//	message: kind (1 byte), uvarint request number, uvarint group, uvarint length, bytes
//
// Integers are little-endian. Requests go one way and answers the other; a pair of
// nodes has two connections. A frame is what had gathered when the writer came
// round, so that many groups share a system call and wake the peer once. What belongs
// together, as the entries of a round do, is expected: the frame waits for the last of it.
// What is more than a full frame goes in several frames, and what tells that a node lives goes
// before the next of them. A message that is larger itself gives signs of life while it gets on.
const (
	FrameHeader = 8
	maxFrame    = 1 << 30   // that is accepted from a member
	MaxMessage  = 128 << 20 // that this node sends
	fullFrame   = 1 << 20   // no message is added to a frame that has as much
	lifeBytes   = 256 << 10 // of a larger frame between signs of life
	maxQueued   = 64 << 20  // default of Buffers.MaxQueued
	errorRoom   = 1 << 20   // of answers besides that are errors
	maxWhole    = 64        // whole frames that wait for a connection: more than a node asks for at a time
	maxSpare    = 4 << 20   // of a buffer that is kept for the next frame
	expectWait  = 500 * time.Microsecond
)

// StrangerFrame is more than a node says before it belongs to the cluster.
const StrangerFrame = 1 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errQueueFull: a peer takes no bytes.
var errQueueFull = errors.New("the send queue of the connection is full")

// errNoRoom stands in for an answer that does not fit.
var errNoRoom = fmt.Errorf("%w: cannot queue the response for the requesting node: %w", model.ErrOverloaded, errQueueFull)

// Wire writes and reads the frames of one connection.
type Wire struct {
	conn net.Conn
	wake chan struct{} // capacity 1
	pool *Buffers      // for large frames
	// lends: large frames are read into buffers of the pool. Otherwise each has a buffer of
	// its own, as small as can be: a group keeps the entries in it for long.
	lends bool
	// Stranger tells whether the peer has not shown that it is of this cluster: then its
	// frames are small. Nil: it has.
	Stranger func() bool
	// Errors are the errors that are sent with a code; see LinkOptions.Errors.
	Errors []error
	// Traffic counts the bytes of the connection. It may be replaced before Write and Read run.
	Traffic *Traffic
	// sent and came are called when a part of a large frame has gone out, or come; nil: nobody
	// asks.
	sent, came func()
	mu         struct {
		sync.Mutex
		buf    []byte // the next frames, each a body behind room for the header
		ends   []int  // where in buf frames end, but for the last
		whole  []wholeFrame
		first  []byte    // a frame that goes before the next
		long   bool      // more than a full frame is being sent
		coming int       // messages that are expected
		until  time.Time // and for how long a frame waits for them
		due    bool      // all that were expected have come: the frame waits for no others
		closed bool
	}
}

// NewWire returns the wire of a connection, which needs Write and Read to run.
func NewWire(conn net.Conn, pool *Buffers) *Wire {
	return &Wire{conn: conn, wake: make(chan struct{}, 1), pool: pool, Traffic: &Traffic{}}
}

// expect has the next frame wait, expectWait at most, for so many messages that go by
// sendExpected.
func (w *Wire) expect(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expectLocked(n)
}

func (w *Wire) expectLocked(n int) {
	now := time.Now()
	if now.After(w.mu.until) {
		w.mu.coming = 0 // what has not come does not come
	}
	w.mu.coming += n
	w.mu.until = now.Add(expectWait)
}

// Send queues a message.
func (w *Wire) Send(m *Message) error { return w.queue(m, nil, false) }

// sendExpected queues one of the messages that expect has spoken of.
func (w *Wire) sendExpected(m *Message) error { return w.queue(m, nil, true) }

// Answer queues the answer to a request that goes together with no other; see Responder.
func (w *Wire) Answer(m *Message) { w.answer(m, nil) }

// answer queues the answer to one of the requests of with; the first has the frame wait for
// the others. Who asked waits for it, perhaps without an end: in place of one that does not
// fit goes an error, and if not even that does, the connection ends.
func (w *Wire) answer(m *Message, with *together) {
	err := w.queue(m, with, with != nil)
	if errors.Is(err, errQueueFull) && m.Kind != KindError {
		err = w.queue(w.encodeError(m.ID, errNoRoom), with, with != nil)
	}
	if err != nil {
		w.Close()
	}
}

func (w *Wire) queue(m *Message, with *together, expected bool) error {
	w.mu.Lock()
	if w.mu.closed {
		w.mu.Unlock()
		return net.ErrClosed
	}
	if m.Soon && (w.mu.long || len(w.mu.buf) > fullFrame) && len(w.mu.first) < fullFrame {
		w.mu.first = m.append(withHeader(w.mu.first))
		w.mu.Unlock()
		w.rouse()
		return nil
	}
	most := maxQueued
	if w.pool != nil && w.pool.MaxQueued > 0 {
		most = w.pool.MaxQueued
	}
	if m.Kind == KindError {
		most += errorRoom
	}
	if len(w.mu.buf) > most {
		w.mu.Unlock()
		return errQueueFull
	}
	wake := len(w.mu.buf) == 0
	if len(w.mu.buf)-w.beginLocked() > fullFrame {
		w.mu.ends = append(w.mu.ends, len(w.mu.buf))
		w.mu.buf = append(w.mu.buf, make([]byte, FrameHeader)...)
	}
	w.mu.buf = m.append(withHeader(w.mu.buf))
	if with != nil && !with.begun {
		with.begun = true
		w.expectLocked(with.open)
	}
	if expected && w.mu.coming > 0 {
		if w.mu.coming--; w.mu.coming == 0 {
			w.mu.due, wake = true, true
		}
	}
	w.mu.Unlock()
	if wake {
		w.rouse()
	}
	return nil
}

// rouse wakes the writer.
func (w *Wire) rouse() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// beginLocked returns where in buf the last frame begins.
func (w *Wire) beginLocked() int {
	if n := len(w.mu.ends); n > 0 {
		return w.mu.ends[n-1]
	}
	return 0
}

// withHeader returns a frame, with room for its header if it is a new one.
func withHeader(frame []byte) []byte {
	if len(frame) == 0 {
		return append(frame, make([]byte, FrameHeader)...)
	}
	return frame
}

// wholeFrame is a complete frame that starts at some offset of a buffer.
type wholeFrame struct {
	buf  []byte
	from int
}

// sendWhole queues a frame. On success it is the wire's, which gives it to its pool. Such
// frames go in order among themselves, not with messages.
func (w *Wire) sendWhole(f wholeFrame) error {
	w.mu.Lock()
	if w.mu.closed {
		w.mu.Unlock()
		return net.ErrClosed
	}
	if len(w.mu.whole) >= maxWhole {
		w.mu.Unlock()
		return errQueueFull
	}
	w.mu.whole = append(w.mu.whole, f)
	w.mu.Unlock()
	w.rouse()
	return nil
}

// AnswerRoom is what an answer takes in front of its data, at most.
const AnswerRoom = FrameHeader + 1 + 3*binary.MaxVarintLen64

// AnswerWhole answers a request with what lies in buf from AnswerRoom on, which is copied nowhere.
// On success buf is the wire's, as in sendWhole.
func (w *Wire) AnswerWhole(id uint64, buf []byte) error {
	head := binary.AppendUvarint([]byte{byte(KindAnswer)}, id)
	head = binary.AppendUvarint(append(head, 0), uint64(len(buf)-AnswerRoom)) // of group 0
	from := AnswerRoom - len(head) - FrameHeader
	copy(buf[AnswerRoom-len(head):], head)
	fillHeader(buf[from:])
	return w.sendWhole(wholeFrame{buf, from})
}

// fillHeader fills in the header of a frame.
func fillHeader(frame []byte) {
	binary.LittleEndian.PutUint32(frame, uint32(len(frame)-FrameHeader))
	binary.LittleEndian.PutUint32(frame[4:], crc32.Checksum(frame[FrameHeader:], castagnoli))
}

// Write sends what is queued until the connection fails or is closed.
func (w *Wire) Write() error {
	var spare []byte
	timer := time.NewTimer(0)
	defer timer.Stop()
	<-timer.C
	for {
		<-w.wake
		for had := 0; ; {
			wait, size, err := w.gathering(had)
			if err != nil {
				return err
			}
			if wait > 0 {
				timer.Reset(wait)
				select {
				case <-w.wake:
					timer.Stop()
				case <-timer.C:
				}
			} else if size == had {
				break
			} else { // let others add to the frame for as long as they do
				had = size
				runtime.Gosched()
			}
		}
		w.mu.Lock()
		buf, ends, whole := w.mu.buf, w.mu.ends, w.mu.whole
		w.mu.buf, w.mu.ends, w.mu.whole, w.mu.due = spare[:0], nil, nil, false
		w.mu.long = len(buf) > fullFrame || len(whole) > 0
		w.mu.Unlock()
		if err := w.writeFrames(buf, ends); err != nil {
			return err
		}
		if spare = nil; cap(buf) <= maxSpare {
			spare = buf
		}
		for _, f := range whole {
			if err := errors.Join(w.writeFirst(false), w.push(f.buf[f.from:])); err != nil {
				return err
			}
			w.pool.Put(f.buf)
		}
		if err := w.writeFirst(true); err != nil {
			return err
		}
	}
}

func (w *Wire) writeFrames(buf []byte, ends []int) error {
	begin := 0
	for _, end := range append(ends, len(buf)) {
		if begin == end {
			return nil
		}
		fillHeader(buf[begin:end])
		if err := errors.Join(w.writeFirst(false), w.push(buf[begin:end])); err != nil {
			return err
		}
		begin = end
	}
	return nil
}

// writeFirst sends what goes before the next frame; last tells that there is none.
func (w *Wire) writeFirst(last bool) error {
	w.mu.Lock()
	frame := w.mu.first
	w.mu.first, w.mu.long = nil, w.mu.long && !last
	w.mu.Unlock()
	if len(frame) == 0 {
		return nil
	}
	fillHeader(frame)
	return w.push(frame)
}

// push writes a frame. It reports the progress of a large one, because the kernel accepts more only as the peer
// receives it.
func (w *Wire) push(frame []byte) error {
	w.Traffic.Sent.Add(uint64(len(frame)))
	for len(frame) > fullFrame {
		if _, err := w.conn.Write(frame[:lifeBytes]); err != nil {
			return err
		}
		frame = frame[lifeBytes:]
		if w.sent != nil {
			w.sent()
		}
	}
	_, err := w.conn.Write(frame)
	return err
}

// fill reads a frame's body, and tells of the parts of a large one as they come.
func (w *Wire) fill(r io.Reader, body []byte) error {
	for len(body) > fullFrame {
		if _, err := io.ReadFull(r, body[:lifeBytes]); err != nil {
			return err
		}
		body = body[lifeBytes:]
		if w.came != nil {
			w.came()
		}
	}
	_, err := io.ReadFull(r, body)
	return err
}

// gathering returns for how long the next frame waits for what is expected, and how large
// it is; had, if nothing is to be added.
func (w *Wire) gathering(had int) (wait time.Duration, size int, _ error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.mu.closed:
		return 0, 0, net.ErrClosed
	case w.mu.due:
		return 0, had, nil
	case w.mu.coming > 0:
		if wait = time.Until(w.mu.until); wait > 0 {
			return wait, 0, nil
		}
		w.mu.coming = 0 // they do not come
	}
	return 0, len(w.mu.buf), nil
}

// Read hands every message to fn until the connection fails.
func (w *Wire) Read(fn func(*Message)) error {
	r := bufio.NewReaderSize(w.conn, 64<<10)
	var head [FrameHeader]byte
	for {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return err
		}
		n := binary.LittleEndian.Uint32(head[:])
		if n > maxFrame || n > StrangerFrame && w.Stranger != nil && w.Stranger() {
			return fmt.Errorf("%w: invalid frame size of %d bytes", ErrMessage, n)
		}
		var body []byte // messages keep parts of it
		if w.lends && n >= largeFrame {
			body = w.pool.Get(int(n))
		} else {
			body = make([]byte, n)
		}
		if err := w.fill(r, body); err != nil {
			return err
		}
		w.Traffic.Received.Add(FrameHeader + uint64(n))
		if crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(head[4:]) {
			return fmt.Errorf("%w: checksum mismatch", ErrMessage)
		}
		with, err := requestsIn(body)
		if err != nil {
			return err
		}
		err = EachMessage(body, w.lends, func(m *Message) {
			if m.logged() {
				m.with = with
			}
			fn(m)
		})
		if err != nil {
			return err
		}
	}
}

// Ended tells whether the connection has been closed.
func (w *Wire) Ended() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.closed
}

// Close ends both directions. Idempotent.
func (w *Wire) Close() {
	w.mu.Lock()
	was := w.mu.closed
	w.mu.closed = true
	w.mu.Unlock()
	if was {
		return
	}
	_ = w.conn.Close() // what matters has failed already, or nobody waits any more
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// TellLife has the other side told, while a large request comes, that this one is there: by an
// answer that it has not asked for. Otherwise it hears nothing until all has come.
func (w *Wire) TellLife() {
	var last time.Time
	w.came = func() {
		if now := time.Now(); now.Sub(last) > SilenceTimeout/10 {
			last = now
			_ = w.Send(&Message{Kind: KindAnswer, Soon: true}) // of a connection that has ended the reader hears
		}
	}
}

// Responder returns what answers a request that came by the connection. Once ctx, the node's, has
// ended no error is told: it is that end which the request has met, and another node may serve it,
// as whoever asked will see from the connection's end.
func (w *Wire) Responder(ctx context.Context, m *Message) func([]byte, error) {
	id, with, soon := m.ID, m.with, m.Kind.soon()
	return func(data []byte, err error) {
		a := Message{Kind: KindAnswer, ID: id, Data: data, Soon: soon}
		switch {
		case err != nil && ctx.Err() != nil:
			w.Close()
			return
		case err != nil:
			a = *w.encodeError(id, err)
			a.Soon = soon
		}
		w.answer(&a, with)
	}
}
