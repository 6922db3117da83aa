package scrapepage

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/ingest"
)

//tier:long
func TestNewlineInLabelValue(t *testing.T) {
	for _, convertHistograms := range []bool{false, true} {
		for _, value := range []string{"b\nc", "\n\n# b\n", "\\\"\n\\\\", "\n" + strings.Repeat("b", windowBytes)} {
			f, ref := newFixture(nil), &reference{}
			f.page.parserOptions.ConvertClassicHistogramsToNHCB = convertHistograms
			body := []byte(`a{b="` + value + "\"} 1\n" + exposition(0, 3000))
			for i := range 2 {
				require.True(t, f.matches(t, ref, body, textType, i), "%.20q", value)
				require.Len(t, ref.known, 3001)
			}
		}
	}
}

func TestResponseWithNewlineIsStreamed(t *testing.T) {
	plain, multiline := newFixture(nil), newFixture(nil)
	require.NoError(t, plain.readText(t, "a{b=\" \"} 1\n"+exposition(0, 3000)).Err)
	require.NoError(t, multiline.readText(t, "a{b=\"\n\"} 1\n"+exposition(0, 3000)).Err)
	require.Equal(t, plain.peak, multiline.peak)
}

func TestMultilineSampleHasTheLimitOfALine(t *testing.T) {
	r := newFixture(nil).readText(t, `a{b="`+strings.Repeat("#\n", 1<<19)+"\"} 1\n")
	require.ErrorIs(t, r.Err, ingest.ErrTooLarge)
}
