package ingest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"slices"

	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/shard/model"
)

// MessageWriter stores messages from a queue, such as Kafka records. Each message has the limits of a
// request, but the samples of many messages are stored in one batch, because a message may have only
// one sample. It is not safe for concurrent use.
type MessageWriter struct {
	store   *Request // stores the merged batches
	pending *decoder
	size    int   // bytes of pending, without its float samples
	failed  error // of the storage

	group budget // totals of the messages since StartGroup
}

// memoryPerDecodedByte is how many bytes can be allocated in the time that parsing one byte takes.
const memoryPerDecodedByte = 256

var errGroupTooLarge = fmt.Errorf("%w: the earlier records of its batch exceed the limits of one request; send smaller batches", ErrTooLarge)

// StartGroup starts a group of messages that the queue may have compressed together, such as a Kafka
// record batch. Once they exceed the limits of one request whose max-body-bytes is maxBody, the
// rest of the group is invalid. A group must not depend on timing, so that a retry has the same result.
func (w *MessageWriter) StartGroup(maxBody int64) { w.group = budget{maxBody: maxBody} }

// WriteMessages calls write with a MessageWriter that is admitted like a large request. If err is nil,
// all messages are durable, except for the series that rejected describes. Otherwise, nothing is known
// to be stored, and the caller must retry all messages.
func (h *Handler) WriteMessages(ctx context.Context, write func(*MessageWriter) error) (rejected, err error) {
	leave, err := h.admission.enter(ctx, h.o.MaxBodyBytes, h.o.RequestTimeout)
	if err != nil {
		return nil, err
	}
	defer leave()
	w := &MessageWriter{store: h.newRequest(ctx, nil), pending: h.decoders.Get()}
	w.store.source = liveQueue
	defer h.release(w.pending)
	// A merged batch is small. If it competed for memory with the message that fills it, a retry could never succeed.
	w.store.budget.pool = semaphore.NewWeighted(math.MaxInt64)
	defer w.store.budget.release()
	if err := write(w); err != nil {
		return nil, err
	}
	if err := w.flush(); err != nil {
		return nil, err
	}
	return w.store.rejections(), nil
}

// Write calls decode with a Request for the message. If all or part of the message can never be stored,
// invalid is the reason, and the caller continues with the next message. The caller must return err to
// WriteMessages.
func (w *MessageWriter) Write(message []byte, decode func(*Request) error) (invalid, err error) {
	g := &w.group
	if g.maxBody > 0 && (g.decoded > unfold*g.maxBody || g.expanded > 2*g.expansionLimit()) { // One message that expands too much is not enough.
		return errGroupTooLarge, nil
	}
	r := w.store.h.newRequest(w.store.Context(), message)
	r.messages = w
	defer r.release()
	err = r.decodeSafely(decode)
	g.wire, g.expanded = g.wire+r.budget.wire, g.expanded+min(r.budget.expanded, r.budget.expansionLimit())
	g.decoded += r.budget.decoded + r.budget.reserved/memoryPerDecodedByte // A zstd window can be far larger than its data.
	switch {
	case w.failed != nil:
		return nil, w.failed
	case r.Context().Err() != nil:
		return nil, r.Context().Err()
	case errors.Is(err, model.ErrOverloaded):
		return nil, err
	}
	return err, nil
}

// decodeSafely turns a panic into an error. A queue would deliver the message again after every restart,
// and to every node.
func (r *Request) decodeSafely(decode func(*Request) error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the decoder panicked: %v", p)
			r.h.o.Logger.Error("panic while storing a message", "panic", p, "stack", string(debug.Stack()))
		}
	}()
	return decode(r)
}

// add copies b into the pending batch, and stores that batch when it is full.
func (w *MessageWriter) add(b *model.Batch) error {
	d, out := w.pending, &w.pending.batch
	for i := range b.Series {
		from, s := &b.Series[i], d.begin()
		s.Key = w.copy(from.Key)
		for k := from.From; k < from.To; k++ {
			start := int64(0)
			if len(b.ST) > 0 {
				start = b.ST[k]
			}
			d.add(b.T[k], math.Float64bits(b.V[k]), start)
		}
		for _, h := range b.Hist[from.HFrom:from.HTo] {
			out.Hist = append(out.Hist, w.copyHistogram(h))
		}
		for _, e := range b.Exemplars[from.EFrom:from.ETo] {
			e.Labels, w.size = w.copy(e.Labels), w.size+costExemplar
			out.Exemplars = append(out.Exemplars, e)
		}
		d.end(&s)
		if err := w.flushIfFull(); err != nil {
			return err
		}
	}
	for _, m := range b.Metadata {
		for _, text := range []*string{&m.Metric, &m.Type, &m.Help, &m.Unit} {
			*text = view(w.copy(model.KeyBytes(*text)))
		}
		out.Metadata, w.size = append(out.Metadata, m), w.size+costMetadata
		if err := w.flushIfFull(); err != nil {
			return err
		}
	}
	return nil
}

func (w *MessageWriter) copy(b []byte) []byte {
	w.size += len(b)
	return append(w.pending.allocate(len(b)), b...)
}

// copyHistogram returns a deep copy. The Copy methods share the custom bucket bounds, which are in the
// decoder's memory here.
func (w *MessageWriter) copyHistogram(h model.HistogramSample) model.HistogramSample {
	if h.H != nil {
		x := h.H.Copy()
		h.H, x.CustomValues = x, slices.Clone(x.CustomValues)
		w.size += costHistogram + 8*(len(x.PositiveBuckets)+len(x.NegativeBuckets)+len(x.PositiveSpans)+len(x.NegativeSpans)+len(x.CustomValues))
	} else {
		x := h.FH.Copy()
		h.FH, x.CustomValues = x, slices.Clone(x.CustomValues)
		w.size += x.Size()
	}
	return h
}

func (w *MessageWriter) flushIfFull() error {
	if len(w.pending.batch.T) < batchSamples && w.size < batchBytes {
		return nil
	}
	return w.flush()
}

func (w *MessageWriter) flush() error {
	if b := &w.pending.batch; w.failed == nil && len(b.Series)+len(b.Metadata) > 0 {
		w.failed = model.ErrFailed // A panic of the storage must not count as an invalid message.
		w.failed = w.store.store(b)
	}
	w.pending.reset(0)
	w.size = 0
	return w.failed
}

// StoreRemoteWrite stores a Snappy-compressed remote write request of version 1.0 or 2.0.
func (r *Request) StoreRemoteWrite(body []byte) error {
	_, err := r.h.write(r, protocolV1, body) // The message itself shows if it is 2.0.
	return err
}
