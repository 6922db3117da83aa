package ingest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// metadataType is the name of a type's number, which is the same in both protocols.
func metadataType(n uint64) string {
	switch n {
	case 1:
		return "counter"
	case 2:
		return "gauge"
	case 3:
		return "histogram"
	case 4:
		return "gaugehistogram"
	case 5:
		return "summary"
	case 6:
		return "info"
	case 7:
		return "stateset"
	}
	return "unknown"
}

// metadataV1 reads a MetricMetadata message.
func (d *decoder) metadataV1(b []byte) error {
	if err := d.spend(costMetadata); err != nil {
		return err
	}
	m := model.Metadata{Type: metadataType(0)}
	f := fields{b: b}
	for f.next() {
		switch {
		case f.num == 1 && f.is(typeVarint):
			m.Type = metadataType(f.v)
		case f.num == 2 && f.is(typeBytes):
			m.Metric = view(f.data)
		case f.num == 4 && f.is(typeBytes):
			m.Help = view(f.data)
		case f.num == 5 && f.is(typeBytes):
			m.Unit = view(f.data)
		}
	}
	if f.bad {
		return fmt.Errorf("%w: metadata", ErrMalformed)
	}
	if m.Metric != "" {
		d.batch.Metadata = append(d.batch.Metadata, m)
	}
	return nil
}

// metaRef is metadata of a 2.0 request, told apart by references.
type metaRef struct {
	name, help, unit uint32
	typ              uint64
}

// FamilyName is the name under which Prometheus keeps the metadata of a metric:
// the parts of histograms and summaries share their family's.
func FamilyName(metric, typ string) string {
	switch typ {
	case "histogram", "gaugehistogram":
		for _, suffix := range []string{"_bucket", "_count", "_sum", "_gcount", "_gsum"} {
			if name, ok := strings.CutSuffix(metric, suffix); ok && name != "" {
				return name
			}
		}
	case "summary":
		for _, suffix := range []string{"_count", "_sum"} {
			if name, ok := strings.CutSuffix(metric, suffix); ok && name != "" {
				return name
			}
		}
	}
	return metric
}

// withMetadataOwner returns a batch whose metadata belongs to the client's team and tenant. It does not modify b.
func (r *Request) withMetadataOwner(b *model.Batch) (*model.Batch, error) {
	if r.client.owner.IsShared() || len(b.Metadata) == 0 {
		return b, nil
	}

	owner := r.client.owner.Suffix()
	var memory int64
	for _, m := range b.Metadata {
		memory += int64(costMetadata + len(m.Metric) + len(owner))
	}
	if err := r.budget.grow(&r.ownerMemory, memory); err != nil {
		return nil, err
	}

	owned := *b
	owned.Metadata = slices.Clone(b.Metadata)
	for i, m := range b.Metadata {
		// A copy from another server can specify an owner, which this client must not impersonate.
		metric, _, suffix := temporality.Split(m.Metric)
		owned.Metadata[i].Metric = metric + owner + suffix

		hasSecondSuffix := temporality.Metric(metric) != metric
		if metric == "" || hasSecondSuffix {
			owned.Metadata[i] = model.Metadata{} // The storage skips it.
		}
	}
	return &owned, nil
}
