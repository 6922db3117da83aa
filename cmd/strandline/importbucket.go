package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/cmd/strandline/transfer"
)

// bucketImportFlags are the flags for importing the blocks of Thanos or Mimir.
type bucketImportFlags struct {
	store         bucketFlags
	replicaLabels []string
	tenants       []string
	tenantLabel   string
}

func (f *bucketImportFlags) register(fl *pflag.FlagSet) {
	f.store.addConnection(fl)
	fl.StringSliceVar(&f.replicaLabels, "replica-label", nil, "Thanos or Mimir: label that distinguishes replicas, which are deduplicated; "+
		`can be repeated, and "" selects none (default: prometheus_replica and other conventional external labels)`)
	fl.StringSliceVar(&f.tenants, "tenant", nil, "Mimir: tenant to import; can be repeated (default: all tenants)")
	fl.StringVar(&f.tenantLabel, "tenant-label", "", "Mimir: label in which to store the tenant; required to import several tenants")
}

// isBucket reports whether a source is an object store, or a directory with the blocks of Thanos or Mimir.
// A directory with a WAL is read as Prometheus reads it, even if it also has such blocks.
func (f *importFlags) isBucket(name string) bool {
	if s3.IsURL(name) {
		return true
	}
	return f.isFolder(name) && !hasWAL(name) && bucketdata.HasBlocks(name)
}

// warnOfBucketBlocks adds a warning to the plan if a Prometheus data directory has blocks of Thanos or Mimir.
func (f *importFlags) warnOfBucketBlocks(dir string) {
	if bucketdata.HasBlocks(dir) {
		f.describe("Warning", "the directory has both a WAL and blocks of Thanos or Mimir, and is read as Prometheus data, "+
			"which ignores replicas and deletion marks, and without --block-labels also external labels; move those blocks to their own directory")
	}
}

// cancelOnSignal makes the first signal cancel the context of a command, so that it can remove its temporary files.
// A second signal ends the process. The caller must call stop.
func cancelOnSignal(cmd *cobra.Command) (stop func()) {
	ctx, cancel := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, cancel)
	cmd.SetContext(ctx)
	return cancel
}

func hasWAL(dir string) bool {
	segments, _ := os.ReadDir(filepath.Join(dir, "wal")) // The directory usually does not exist.
	return len(segments) > 0
}

// checkBucketFlags rejects the flags that would have no effect on a bucket.
func checkBucketFlags(given *pflag.FlagSet, name string) error {
	allowed := []string{"match", "start", "end", "label", "block-labels", "replica-label", "tenant", "tenant-label", "strict", "restart"}
	if s3.IsURL(name) {
		return onlyFlags(given, "a bucket", append(allowed, "endpoint", "region", "addressing-style", "instance-credentials"))
	}
	return onlyFlags(given, "a directory of Thanos or Mimir blocks", append(allowed, "format"))
}

// importBucket sends the blocks of Thanos or Mimir, and returns notes about them.
func (f *importFlags) importBucket(cmd *cobra.Command, s *transfer.Sender, source string) (notes []string, err error) {
	o, err := f.bucketOptions(cmd)
	if err != nil {
		return nil, err
	}
	if !s3.IsURL(source) {
		if source, err = filepath.Abs(source); err != nil {
			return nil, err
		}
	}
	bucket, err := f.openBucket(cmd.Context(), source, o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, bucket.Close()) }()
	if err := bucket.Faults(); err != nil && f.strict {
		return nil, err
	}
	bucket.Describe(f.describe)
	parts := bucket.Parts()
	if f.dryRun {
		parts, f.preview.limitation = bucket.PreviewParts()
	}
	id := fmt.Sprintf("%s %s %#v %q %q %t", source, f.bucket.store.s3.Endpoint, o.ReplicaLabels, o.Tenants, o.TenantLabel, o.OmitExternalLabels)
	err = f.transfer(cmd, s, id, parts)
	if err != nil && !transfer.IsPartial(err) {
		return bucket.Notes(), err
	}
	return bucket.Notes(), errors.Join(bucket.Faults(), err)
}

func (f *importFlags) bucketOptions(cmd *cobra.Command) (o bucketdata.Options, err error) {
	o = bucketdata.Options{
		Labels:             labels.FromMap(f.labels),
		OmitExternalLabels: cmd.Flags().Changed("block-labels") && !f.blockLabels,
		Tenants:            f.bucket.tenants,
		TenantLabel:        f.bucket.tenantLabel,
	}
	if o.Match, o.MinT, o.MaxT, err = f.selection(); err != nil {
		return o, err
	}
	if cmd.Flags().Changed("replica-label") {
		o.ReplicaLabels = append([]string{}, f.bucket.replicaLabels...) // Nil would select the defaults.
	}
	if o.TenantLabel == common.MetricNameLabel || slices.Contains(o.ReplicaLabels, common.MetricNameLabel) {
		return o, errors.New("--tenant-label and --replica-label cannot be __name__")
	}
	if o.TenantLabel != "" && slices.Contains(o.ReplicaLabels, o.TenantLabel) {
		return o, fmt.Errorf("--tenant-label and --replica-label cannot both be %s, because the tenants would be merged", o.TenantLabel)
	}
	if _, hasProgressBar := terminalOf(cmd.ErrOrStderr()); !hasProgressBar {
		o.OnStep = func(description string) { fmt.Fprintln(cmd.ErrOrStderr(), description) }
	}
	return o, nil
}

func (f *importFlags) openBucket(ctx context.Context, source string, o bucketdata.Options) (*bucketdata.Bucket, error) {
	if s3.IsURL(source) {
		store, err := f.bucket.store.open(source)
		if err != nil {
			return nil, err
		}
		return bucketdata.Open(ctx, store, o)
	}
	return bucketdata.OpenDir(ctx, source, o)
}
