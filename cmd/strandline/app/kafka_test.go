package app

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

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
}
