package engine

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/replicator"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestBackupMemoryLimitsSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := &uploader{t: t, fs: vfs.NewMem(), store: objstoretest.NewMem(time.Now), adjust: func(o *Options) { o.Objects.BackupMemoryBytes = 16 << 20 }}
		u.open()
		u.write(0)
		u.wait(5 * time.Second)
		store := u.expectCurrent()
		before := len(u.keys(store, bucket.KindLog))
		for i := range 10 { // 1 MB each
			b := &model.Batch{}
			for k := range 100 {
				b.Add(labels.FromStrings("__name__", "large", "id", fmt.Sprintf("%010000d", 100*i+k)), time.Now(), 1)
			}
			_, err := u.Append(t.Context(), b)
			u.must(err)
		}
		u.wait(3 * replicator.ShipInterval)
		if segments, kept := len(u.keys(store, bucket.KindLog))-before, u.shipper.MaxKept.Load(); segments < 3 || kept != 8<<20 {
			t.Errorf("10 MB were uploaded in %d segments, and %d bytes can be kept", segments, kept)
		}
	})
}
