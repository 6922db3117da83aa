package filedata

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func BenchmarkRead(b *testing.B) {
	at := func(i int) time.Time { return time.Unix(1700000000+int64(i/1000), 0).UTC() }
	for name, line := range map[string]func(i int) string{
		"export": func(i int) string {
			return fmt.Sprintf("system,host=host-%d.example.com,region=a usage=%d.25 %d\n", i/1000, i, at(1000*i).UnixNano()-1e17)
		},
		"lines": func(i int) string {
			return fmt.Sprintf("system,host=host-%d.example.com,region=a a=%d.25,b=1i,c=0.5,d=2i,e=12.5 %d\n", i%1000, i, at(i).UnixNano())
		},
		"csv": func(i int) string {
			if i == 0 {
				return "time,metric,host,region,value\n"
			}
			return fmt.Sprintf("%s,system_usage,host-%d.example.com,a,%d.25\n", at(i).Format(time.RFC3339), i%1000, i)
		},
	} {
		b.Run(name, func(b *testing.B) {
			var text []byte
			for i := 0; len(text) < 32<<20; i++ {
				text = append(text, line(i)...)
			}
			b.SetBytes(int64(len(text)))
			b.ReportAllocs()
			for b.Loop() {
				r, err := Open(bytes.NewReader(text), Detect("", text), &Options{PartBytes: 2 * len(text)})
				require.NoError(b, err)
				_, _, err = r.ReadPart(func(*model.Batch) error { return nil })
				require.NoError(b, err)
				require.NoError(b, r.Err())
			}
		})
	}
}
