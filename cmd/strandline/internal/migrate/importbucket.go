package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/importplan"
	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
)

// receiveTenantLabel is the external label that Thanos Receive adds to its blocks. Its senders do not have it.
const receiveTenantLabel = "tenant_id"

// warnOfBucketBlocks adds a warning to the plan if a Prometheus data directory has blocks of Thanos or Mimir.
func (m *importer) warnOfBucketBlocks(dir string) {
	if bucketdata.HasBlocks(dir) {
		m.describe("Warning", "the directory has both a WAL and blocks of Thanos or Mimir, and is read as Prometheus data, "+
			"which ignores replicas and deletion marks, and without --block-labels also external labels; move those blocks to their own directory")
	}
}

func hasWAL(dir string) bool {
	segments, _ := os.ReadDir(filepath.Join(dir, "wal")) // The directory usually does not exist.
	return len(segments) > 0
}

// importBucket sends the blocks of Thanos or Mimir, and returns notes about them.
func (m *importer) importBucket(ctx context.Context, s *transfer.Sender, source string) (notes []string, err error) {
	o, err := m.bucketOptions()
	if err != nil {
		return nil, err
	}
	if !s3.IsURL(source) {
		if source, err = filepath.Abs(source); err != nil {
			return nil, err
		}
	}
	bucket, err := m.openBucket(ctx, source, o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, bucket.Close()) }()
	if err := bucket.Faults(); err != nil && m.Strict {
		return nil, err
	}
	bucket.Describe(m.describe)
	if err := m.checkBlockLabels(ctx, bucket); err != nil {
		return nil, err
	}
	parts := bucket.Parts()
	if m.DryRun {
		parts, m.preview.limitation = bucket.PreviewParts()
	}
	id := fmt.Sprintf("%s %s %#v %q %q %t", source, m.S3.Endpoint, o.ReplicaLabels, o.Tenants, o.TenantLabel, o.OmitExternalLabels)
	err = m.transfer(ctx, s, id, parts)
	if err != nil && !transfer.IsPartial(err) {
		return bucket.Notes(), err
	}
	return bucket.Notes(), errors.Join(bucket.Faults(), err)
}

// checkBlockLabels fails if the external labels of blocks would store the destination's series a second time,
// unless a flag specifies what to do with them.
func (m *importer) checkBlockLabels(ctx context.Context, bucket *bucketdata.Bucket) error {
	if m.BlockLabels || m.OmitBlockLabels || m.ExternalLabels == choiceKeep || m.ExternalLabels == choiceDrop {
		return nil
	}
	if err := m.openPipeline(ctx, sourceDatabase); err != nil {
		return err
	}
	sources := bucket.Sources()
	for _, source := range sources {
		if err := m.compareBlockLabels(ctx, source, len(sources) == 1); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(sources, func(s bucketdata.Source) bool { return s.External.Has(receiveTenantLabel) }) {
		return nil
	}
	if m.existing == nil && !m.DryRun {
		return fmt.Errorf("the blocks have the external label %s, and the destination cannot be read to check that its series have it too; "+
			"set --read-token-file, or set --external-labels to keep or drop", receiveTenantLabel)
	}
	if len(m.rules) == 0 {
		m.describe("External label", receiveTenantLabel+" is kept, so new samples must have it too to continue the imported series (--external-labels)")
	}
	return nil
}

// compareBlockLabels fails if the destination has the series of a source without some of its external labels.
func (m *importer) compareBlockLabels(ctx context.Context, source bucketdata.Source, isOnlySource bool) error {
	if m.existing == nil {
		return nil
	}
	if _, hasSamples := m.existing.Oldest(); !hasSamples {
		return nil
	}
	examples, err := source.Examples(ctx, importplan.ComparedSeries)
	if err != nil && !transfer.IsPartial(err) { // The import reports corrupt blocks.
		return err
	}
	missing, series, err := m.existing.MissingLabels(ctx, examples, source.External, m.rules)
	if err != nil {
		return fmt.Errorf("cannot compare the external labels with the destination: %w; set --external-labels to keep or drop", err)
	}
	if missing.IsEmpty() {
		return nil
	}
	remedy := "a labeldrop rule in --relabel"
	if isOnlySource && labels.Equal(missing, source.External) {
		remedy = "--external-labels=drop"
	}
	return fmt.Errorf("the blocks have the external labels %s, but the destination has the same series without them, such as %.300s, "+
		"so sums would count both; remove the labels with %s, or set --external-labels=keep if these are different series", missing, series.String(), remedy)
}

func (m *importer) bucketOptions() (o bucketdata.Options, err error) {
	o = bucketdata.Options{
		Labels:             labels.FromMap(m.Labels),
		OmitExternalLabels: m.OmitBlockLabels || m.ExternalLabels == choiceDrop,
		ReplicaLabels:      m.ReplicaLabels,
		Tenants:            m.Tenants,
		TenantLabel:        m.TenantLabel,
	}
	if o.OmitExternalLabels && (m.BlockLabels || m.ExternalLabels == choiceKeep) {
		return o, errors.New("--block-labels and --external-labels contradict each other; set only one of them")
	}
	if o.Match, o.MinT, o.MaxT, err = m.Selection.Parse(); err != nil {
		return o, err
	}
	if o.TenantLabel == common.MetricNameLabel || slices.Contains(o.ReplicaLabels, common.MetricNameLabel) {
		return o, errors.New("--tenant-label and --replica-label cannot be __name__")
	}
	if o.TenantLabel != "" && slices.Contains(o.ReplicaLabels, o.TenantLabel) {
		return o, fmt.Errorf("--tenant-label and --replica-label cannot both be %s, because the tenants would be merged", o.TenantLabel)
	}
	if !m.console.DrawsProgress {
		o.OnStep = func(description string) { fmt.Fprintln(m.console.Err, description) }
	}
	return o, nil
}

func (m *importer) openBucket(ctx context.Context, source string, o bucketdata.Options) (*bucketdata.Bucket, error) {
	if s3.IsURL(source) {
		location := m.S3
		location.URL = source
		store, err := s3.Open(location)
		if err != nil {
			return nil, err
		}
		return bucketdata.Open(ctx, store, o)
	}
	return bucketdata.OpenDir(ctx, source, o)
}
