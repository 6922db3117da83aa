package functions

import "github.com/strandline-db/strandline/shard/model"

// table has an entry for each function in Signatures.
var table = map[string]Function{
	// Counters and differences.
	"delta":    {Traits: PerSeries | ReturnsHistograms | Differences | PreservesMean, Need: model.NeedEnds},
	"idelta":   {Traits: PerSeries | ReturnsHistograms | Differences | PreservesMean, Need: model.NeedLastTwo},
	"increase": {Traits: PerSeries | Counter | Deltas | ChecksCounter | ReturnsHistograms | Differences | PreservesMean, Need: model.NeedCounter},
	"irate":    {Traits: PerSeries | Counter | Deltas | ReturnsHistograms | Differences | PreservesMean, Need: model.NeedLastTwo},
	"rate":     {Traits: PerSeries | Counter | Deltas | ChecksCounter | ReturnsHistograms | Differences | PreservesMean, Need: model.NeedCounter},
	"resets":   {Traits: PerSeries | Counter | PreservesMean, Need: model.NeedCounter},

	// Totals of counters.
	ExactIncrease: {Traits: PerSeries | Increments | ReturnsHistograms | Differences | PreservesMean},

	// Other range functions.
	"changes":                      {Traits: PerSeries | IndividualSamples},
	"deriv":                        {Traits: PerSeries | FitsLine | PreservesMean},
	"double_exponential_smoothing": {Traits: PerSeries | IndividualSamples},
	"integral":                     {},
	"predict_linear":               {Traits: PerSeries | FitsLine | PreservesMean},

	// Aggregations over time.
	"absent_over_time":      {Traits: Absent | OneSeries | IgnoresValues | PreservesMean, Need: model.NeedEnds},
	"avg_over_time":         {Traits: PerSeries | ReturnsHistograms | Sums | PreservesMean, Need: model.NeedSum},
	"count_over_time":       {Traits: PerSeries | IgnoresValues | PreservesMean, Need: model.NeedEnds},
	"first_over_time":       {Traits: PerSeries | KeepsName | ReturnsHistograms | PreservesMean, Need: model.NeedEnds},
	"last_over_time":        {Traits: PerSeries | KeepsName | ReturnsHistograms | PreservesMean, Need: model.NeedEnds},
	"mad_over_time":         {Traits: PerSeries | SortsWindow | IndividualSamples},
	"max_over_time":         {Traits: PerSeries, Need: model.NeedMax},
	"min_over_time":         {Traits: PerSeries, Need: model.NeedMin},
	"present_over_time":     {Traits: PerSeries | IgnoresValues | PreservesMean, Need: model.NeedEnds},
	"quantile_over_time":    {Traits: PerSeries | SortsWindow | IndividualSamples},
	"stddev_over_time":      {Traits: PerSeries | IndividualSamples},
	"stdvar_over_time":      {Traits: PerSeries | IndividualSamples},
	"sum_over_time":         {Traits: PerSeries | ReturnsHistograms | Sums | PreservesMean, Need: model.NeedSum},
	"ts_of_first_over_time": {Traits: PerSeries | IgnoresValues | PreservesMean, Need: model.NeedEnds},
	"ts_of_last_over_time":  {Traits: PerSeries | IgnoresValues | PreservesMean, Need: model.NeedEnds},
	"ts_of_max_over_time":   {Traits: PerSeries},
	"ts_of_min_over_time":   {Traits: PerSeries},

	// Mathematics.
	"abs":       {Traits: PerSeries | Elementwise},
	"acos":      {Traits: PerSeries | Elementwise},
	"acosh":     {Traits: PerSeries | Elementwise},
	"asin":      {Traits: PerSeries | Elementwise},
	"asinh":     {Traits: PerSeries | Elementwise},
	"atan":      {Traits: PerSeries | Elementwise},
	"atanh":     {Traits: PerSeries | Elementwise},
	"ceil":      {Traits: PerSeries | Elementwise},
	"clamp":     {Traits: PerSeries | Elementwise},
	"clamp_max": {Traits: PerSeries | Elementwise},
	"clamp_min": {Traits: PerSeries | Elementwise},
	"cos":       {Traits: PerSeries | Elementwise},
	"cosh":      {Traits: PerSeries | Elementwise},
	"deg":       {Traits: PerSeries | Elementwise | PreservesMean},
	"exp":       {Traits: PerSeries | Elementwise},
	"floor":     {Traits: PerSeries | Elementwise},
	"ln":        {Traits: PerSeries | Elementwise},
	"log10":     {Traits: PerSeries | Elementwise},
	"log2":      {Traits: PerSeries | Elementwise},
	"rad":       {Traits: PerSeries | Elementwise | PreservesMean},
	"round":     {Traits: PerSeries | Elementwise},
	"sgn":       {Traits: PerSeries | Elementwise},
	"sin":       {Traits: PerSeries | Elementwise},
	"sinh":      {Traits: PerSeries | Elementwise},
	"sqrt":      {Traits: PerSeries | Elementwise},
	"tan":       {Traits: PerSeries | Elementwise},
	"tanh":      {Traits: PerSeries | Elementwise},

	// Dates and timestamps.
	"day_of_month":    {Traits: PerSeries | Elementwise},
	"day_of_week":     {Traits: PerSeries | Elementwise},
	"day_of_year":     {Traits: PerSeries | Elementwise},
	"days_in_month":   {Traits: PerSeries | Elementwise},
	"hour":            {Traits: PerSeries | Elementwise},
	"minute":          {Traits: PerSeries | Elementwise},
	"month":           {Traits: PerSeries | Elementwise},
	"start_timestamp": {Traits: PrometheusOnly | PreservesMean},
	"timestamp":       {Traits: PerSeries | PreservesMean},
	"year":            {Traits: PerSeries | Elementwise},

	// Histograms.
	"histogram_avg":       {Traits: PerSeries | KeepsOrder | PreservesMean},
	"histogram_count":     {Traits: PerSeries | KeepsOrder | PreservesMean},
	"histogram_fraction":  {Traits: ReadsBuckets},
	"histogram_quantile":  {Traits: ReadsBuckets},
	"histogram_quantiles": {Traits: ReadsBuckets},
	"histogram_stddev":    {Traits: PerSeries | PreservesMean},
	"histogram_stdvar":    {Traits: PerSeries | PreservesMean},
	"histogram_sum":       {Traits: PerSeries | KeepsOrder | PreservesMean},

	// Labels and whole vectors.
	"absent":             {Traits: Absent | OneSeries | PreservesMean},
	"info":               {Traits: SelectsSeries | PreservesMean},
	"label_join":         {Traits: Relabels | ReturnsHistograms | PreservesMean},
	"label_replace":      {Traits: Relabels | ReturnsHistograms | PreservesMean},
	"sort":               {Traits: Sorts | PreservesMean},
	"sort_by_label":      {Traits: Sorts | ReturnsHistograms | PreservesMean},
	"sort_by_label_desc": {Traits: Sorts | ReturnsHistograms | PreservesMean},
	"sort_desc":          {Traits: Sorts | PreservesMean},
	"vector":             {Traits: OneSeries | PreservesMean},

	// Scalars.
	"end":    {Traits: QueryRange},
	"max_of": {},
	"min_of": {},
	"pi":     {},
	"range":  {Traits: QueryRange},
	"scalar": {Traits: PreservesMean},
	"start":  {Traits: QueryRange},
	"step":   {Traits: QueryRange},
	"time":   {},
}
