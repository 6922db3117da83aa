package model

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRenamingReplica(t *testing.T) {
	key := func(text string) (key []byte) {
		for label := range strings.FieldsSeq(text) {
			name, value, _ := strings.Cut(label, "=")
			key = AppendKeyLabel(key, name, value)
		}
		return key
	}
	long := strings.Repeat("x", 200)
	for _, c := range []struct{ in, label, want string }{
		{"__name__=m job=j prometheus_replica=a zone=z", "__replica__", "__name__=m __replica__=a job=j zone=z"},
		{"prometheus_replica=a", "__replica__", "__replica__=a"},
		{"__name__=m prometheus_replica=a", "replica", "__name__=m replica=a"},
		{"__name__=m prometheus_replica=a replica=b zone=z", "replica", "__name__=m replica=b/a zone=z"},
		{"__name__=m __replica__=a prometheus_replica=a", "__replica__", "__name__=m __replica__=a"},
		{"__name__=m __replica__=b job=j prometheus_replica=a", "__replica__", "__name__=m __replica__=b/a job=j"},
		{"zone=z prometheus_replica=a __name__=m", "__replica__", "__replica__=a zone=z __name__=m"},
		{"job=" + long + " prometheus_replica=" + long, "__replica__", "__replica__=" + long + " job=" + long},
		{"__name__=m prometheus_replica=", "__replica__", "__name__=m prometheus_replica="},
		{"__name__=m prometheus_replicX=a z=prometheus_replica", "__replica__", "__name__=m prometheus_replicX=a z=prometheus_replica"},
	} {
		require.Equal(t, c.in != c.want, HasOperatorReplica(key(c.in)), c.in)
		require.Equal(t, key(c.want), AppendKeyRenamingReplica(nil, key(c.in), c.label), c.in)
	}

	whole := key("job=j prometheus_replica=a")
	for n := range len(whole) {
		require.False(t, HasOperatorReplica(whole[:n]))
		require.Equal(t, string(whole[:n]), string(AppendKeyRenamingReplica(nil, whole[:n], "__replica__")))
	}
}
