package app

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/testport"
)

//tier:long
func TestDefaultKafkaGroup(t *testing.T) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "metrics"))
	require.NoError(t, err)
	defer broker.Close()
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.DefaultProduceTopic("metrics"))
	require.NoError(t, err)
	defer producer.Close()

	// consume adds a record, runs a server until it has all records, and returns its group.
	records := 0
	consume := func(dir string, flags ...string) string {
		records++
		record := kgo.StringRecord(fmt.Sprintf("consumed{record=\"%d\"} 1\n", records))
		require.NoError(t, producer.ProduceSync(t.Context(), record).FirstErr())
		flags = append(flags, "kafka-brokers", broker.ListenAddrs()[0], "kafka-topics", "metrics=prometheus")
		addr, stop := runServer(t, testConfig(t, dir, flags...))
		f := &fixture{t: t, url: "http://" + addr}
		f.await("/api/v1/query?query=sum(last_over_time(consumed[1h]))", fmt.Sprintf(`"%d"]`, records))
		var reported struct{ Data map[string]string }
		_, body := f.request("GET", "/api/v1/status/flags", "")
		require.NoError(t, json.Unmarshal([]byte(body), &reported))
		group := reported.Data["kafka-group"]
		require.NotNil(t, broker.GroupInfo(group))
		require.NoError(t, stop())
		return group
	}
	dir := t.TempDir()
	first := consume(dir)
	require.NotEqual(t, first, consume(t.TempDir()), "another installation")
	require.Equal(t, first, consume(dir), "after a restart")
	require.Equal(t, "strandline", consume(olderStore(t)))
	require.Equal(t, "chosen", consume(t.TempDir(), "kafka-group", "chosen"))

	asCluster := func(dir string) string {
		return consume(dir, "cluster-node", "n1", "cluster-peers", "n1="+testport.Addr(t))
	}
	copied := t.TempDir()
	require.NoError(t, os.CopyFS(copied, os.DirFS(dir)))
	ofCopy := consume(copied)
	require.NotEqual(t, first, ofCopy, "a copy")
	require.Equal(t, ofCopy, asCluster(copied), "a converted copy")
	require.NotEqual(t, first, asCluster(restoredStore(t, dir)), "a restored backup")
	require.Equal(t, first, asCluster(dir), "after the conversion to a cluster")
	require.NoError(t, cluster.Recover(t.Context(), dir, engine.Options{}, func(*cluster.Survivor) bool { return true }))
	require.Equal(t, first, asCluster(dir), "after a recovery")
}

// restoredStore backs up a standalone data directory, and restores it into a new one.
func restoredStore(t *testing.T, dir string) string {
	backups := t.TempDir()
	addr, stop := runServer(t, testConfig(t, dir, "backup-dir", backups))
	f := &fixture{t: t, url: "http://" + addr}
	res, body := f.request("POST", "/api/v1/admin/backup?name=test", "")
	require.Equal(t, http.StatusOK, res.StatusCode, body)
	require.NoError(t, stop())
	restored := t.TempDir()
	_, err := engine.Restore(t.Context(), nil, filepath.Join(backups, "test"), restored)
	require.NoError(t, err)
	return restored
}

// contendedRecords is unavailable for the first change. Another node precedes the second.
type contendedRecords struct {
	model.RecordStore
	attempts int
}

func (s *contendedRecords) ChangeRecords(ctx context.Context, c *model.RecordChange) error {
	s.attempts++
	if s.attempts == 1 {
		return model.ErrUnavailable
	}
	other := &model.RecordChange{Changes: []model.Change{{Key: kafkaGroupKey, Value: []byte("theirs")}}}
	if err := s.RecordStore.ChangeRecords(ctx, other); err != nil {
		return err
	}
	return s.RecordStore.ChangeRecords(ctx, c)
}

func TestKafkaRecordRetriesAndKeepsTheFirstValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &contendedRecords{RecordStore: hooktest.NewStore()}
		choose := func(recorded string) string { return cmp.Or(recorded, "ours") }
		group, err := ensureKafkaRecord(t.Context(), store, slog.New(slog.DiscardHandler), kafkaGroupTable, kafkaGroupKey, choose)
		require.NoError(t, err)
		require.Equal(t, "theirs", group)
	})
}
