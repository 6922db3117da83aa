package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
)

// A node does not wait for the object store on behalf of another node without its consent, because the
// query would occupy a slot for local data there. It fails the read with errNeedsObjects. The other node
// then repeats this read, and sends all later ones, with mode readObjects. Only versions that support
// tiered blocks can be in a cluster that has any.
//
// A read request starts with the selection's ID and one of the following modes. readObjects is followed by
// a byte that allows omissions, and by the query's remaining time in nanoseconds (uvarint; 0: unlimited).
// Its response starts with:
//
//	uvarint requests and bytes since the last response
//	uvarint number of omissions, each: uvarint shard, varint first and last timestamp, the cause as bytes
const (
	readSamples byte = iota
	readKeys
	readObjects
)

var errNeedsObjects = errors.New("the read requires the object store")

// objectTerms are the conditions under which a read may wait for the object store.
type objectTerms struct {
	partial bool
	left    time.Duration
}

// readMode returns the start of a request for samples.
func (r *remoteSelection) readMode(ctx context.Context) []byte {
	req := putUvarints(nil, r.id)
	if !r.objects {
		return append(req, readSamples)
	}
	omissions := model.ObjectOmissionsOf(ctx)
	return putUvarints(putBool(append(req, readObjects), omissions != nil), uint64(timeLeft(ctx)))
}

// timeLeft returns the time until a context's deadline, or 0 if it has none.
func timeLeft(ctx context.Context) time.Duration {
	if t, ok := ctx.Deadline(); ok {
		return max(1, time.Until(t))
	}
	return 0
}

// readMode returns the mode of a read request, and the terms if that is readObjects.
func (d *decoder) readMode() (mode byte, terms objectTerms) {
	if mode = d.Byte(); mode == readObjects {
		terms = objectTerms{d.bool(), time.Duration(d.Uvarint())}
	}
	d.Bad = d.Bad || mode > readObjects || terms.left < 0
	return mode, terms
}

// call requests samples and returns the pieces of the response. ctx is the context of the read. The caller
// must hold r.asking.
func (r *remoteSelection) call(ctx context.Context, request []byte) (*decoder, error) {
	b, err := r.link.Call(r.ctx, rpc.KindRead, 0, append(r.readMode(ctx), request...))
	if errors.Is(err, errNeedsObjects) && !r.objects {
		if err := model.ObjectReadsOf(ctx).Wait(ctx); err != nil {
			return nil, err
		}
		r.objects = true
		return r.call(ctx, request)
	}
	d := decode(b)
	if err == nil && r.objects {
		d.objectReads(ctx)
	}
	return d, err
}

// refuseObjects returns a context in which reads that would wait for the object store fail.
func refuseObjects(ctx context.Context) context.Context {
	return model.WithObjectReads(ctx, &model.ObjectReads{BeforeWait: func(context.Context) error { return errNeedsObjects }})
}

// allowObjects lets the reads of a selection wait for the object store. Requests that are made ahead of
// the reads outlive them, so all reads share one context. The caller must hold x.busy.
func (x *selection) allowObjects(terms objectTerms) {
	if x.objects {
		return
	}
	ctx := model.WithObjectReads(x.cols.Context, &model.ObjectReads{})
	if terms.partial {
		ctx = model.AllowOmissions(ctx)
	}
	if terms.left > 0 {
		ctx, x.stopTimer = context.WithTimeout(ctx, terms.left)
	}
	x.cols.Context, x.objects = ctx, true
}

// putObjectReads appends what the reads with a context have requested and omitted.
func putObjectReads(ctx context.Context, dst []byte) []byte {
	omissions := model.ObjectOmissionsOf(ctx)
	counts, omitted := model.ObjectReadsOf(ctx).Take(), omissions.Objects()
	dst = putUvarints(dst, uint64(counts.Requests), uint64(counts.Bytes), uint64(len(omitted)))
	for _, o := range omitted {
		dst = putBytes(binary.AppendVarint(binary.AppendVarint(putUvarints(dst, uint64(o.Shard)), o.MinT), o.MaxT), o.Cause)
	}
	return dst
}

// objectReads records the output of putObjectReads in a context.
func (d *decoder) objectReads(ctx context.Context) {
	model.ObjectReadsOf(ctx).Add(model.ObjectCounts{Requests: int64(d.Uvarint()), Bytes: int64(d.Uvarint())})
	omissions := model.ObjectOmissionsOf(ctx)
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		o := model.ObjectOmission{Shard: d.count(), MinT: d.Varint(), MaxT: d.Varint(), Cause: string(d.Bytes())}
		if d.Bad = d.Bad || omissions == nil; !d.Bad {
			omissions.AddObject(o)
		}
	}
}
