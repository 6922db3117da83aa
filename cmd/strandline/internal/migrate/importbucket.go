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
	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/cmd/strandline/transfer"
)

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

func (m *importer) bucketOptions() (o bucketdata.Options, err error) {
	o = bucketdata.Options{
		Labels:             labels.FromMap(m.Labels),
		OmitExternalLabels: m.OmitBlockLabels,
		ReplicaLabels:      m.ReplicaLabels,
		Tenants:            m.Tenants,
		TenantLabel:        m.TenantLabel,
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
