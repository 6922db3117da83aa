package forward

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/shard/model/temporality"
	"github.com/strandline-db/strandline/wal/clock"
)

// describe returns the metadata that a 2.0 request has for a series name. A Strandline receiver gets it from
// sendMetadata instead, which is cheaper and preserves the names of the metric families.
func (d *destination) describe(name string) (_ model.Metadata, ok bool) {
	mayBeStrandline := !d.hasResponded.Load() // It is set after isStrandline, so it must be read first.
	if !d.Config.MetadataConfig.Send || d.isStrandline.Load() {
		return model.Metadata{}, false
	}

	for _, suffix := range []string{"", "_total", "_bucket", "_sum", "_count"} {
		family, ok := strings.CutSuffix(name, suffix)
		if !ok || family == "" {
			continue
		}

		// A series cannot carry the owner, so a Strandline receiver would share the entry.
		if mayBeStrandline && d.hasOwnedEntry(family) {
			break
		}
		if list, err := d.o.Store.Metadata(context.Background(), family); err == nil && len(list) > 0 {
			return list[0], true
		}
	}
	return model.Metadata{}, false
}

// hasOwnedEntry reports whether a team or a tenant has described a metric, or may have.
func (d *destination) hasOwnedEntry(metric string) bool {
	entries, err := d.o.Store.Metadata(context.Background(), temporality.DeltaKey(metric))
	return err != nil || slices.ContainsFunc(entries, func(md model.Metadata) bool {
		_, owner, _ := temporality.Split(md.Metric)
		return !owner.IsShared()
	})
}

// sendMetadata sends all metric metadata in 1.0 at its interval, while this node owns shard 0 and the series do not
// include it. A failure does not affect samples.
func (d *destination) sendMetadata(ctx context.Context) {
	options := d.senderOptions()
	options.MaxSamples = d.Config.MetadataConfig.MaxSamplesPerSend
	sender := remotewrite.NewSender(options)
	var last time.Time
	for clock.Sleep(ctx, clock.Real{}, d.o.tick) {
		isInSeries := d.sender.Protocol() == remotewrite.V2 && !d.isStrandline.Load()
		if role := d.o.Role(); role.Passive || d.isPeer() && role.HoldsPeer {
			continue
		}
		if isInSeries || !d.ownsMetadata.Load() || time.Since(last) < time.Duration(d.Config.MetadataConfig.SendInterval) {
			continue
		}
		var result remotewrite.Result
		list, err := d.listMetadata(ctx)
		if err == nil {
			result, err = sender.Send(ctx, &model.Batch{Metadata: list})
		}
		if ctx.Err() == nil && (err != nil || result.Reason != "") {
			d.metrics.failedRequests.Inc()
			d.log.Debug("failed to send metric metadata", "err", err, "rejection", result.Reason)
		}
		last = time.Now()
	}
}

// listMetadata returns the metadata to send. A Strandline receiver gets the entries of teams and tenants with their owners,
// so that they stay private. A peer gets all stored entries, from which queries infer temporality.
func (d *destination) listMetadata(ctx context.Context) ([]model.Metadata, error) {
	reported, err := d.o.Store.Metadata(ctx, "")
	if err != nil {
		return nil, err
	}

	// This must be read second, so that it includes each reported entry that has an owner.
	entries, err := d.o.Store.Metadata(ctx, metaowner.OwnedKey)
	if err != nil {
		return nil, err
	}

	kindIsUnknown := !d.isPeer() && !d.hasResponded.Load()
	if kindIsUnknown && len(entries) > 0 {
		if _, err := d.sender.Probe(ctx); err != nil {
			return nil, err
		}
	}
	if !d.isPeer() && !d.isStrandline.Load() {
		return reported, nil
	}

	hasOwner := map[string]bool{}
	for _, md := range entries {
		hasOwner[temporality.Metric(md.Metric)] = true
	}

	for _, md := range reported {
		switch {
		case hasOwner[md.Metric]:
		case d.isPeer():
			stored, err := d.o.Store.Metadata(ctx, temporality.DeltaKey(md.Metric))
			if err != nil {
				return nil, err
			}
			entries = append(entries, stored...)
		default:
			entries = append(entries, md)
		}
	}
	return entries, nil
}
