package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline-db/strandline/cmd/strandline/internal/s3"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/objstore"
)

// bucketFlags are the flags of the commands that read a bucket, such as a continuous backup.
type bucketFlags struct {
	s3      s3.Options
	storeID string
}

func (f *bucketFlags) add(cmd *cobra.Command) {
	f.addConnection(cmd.Flags())
	cmd.Flags().StringVar(&f.storeID, "store-id", "", "store ID of the backup, if the prefix contains more than one")
}

// addConnection adds the flags that apply to any bucket.
func (f *bucketFlags) addConnection(fl *pflag.FlagSet) {
	fl.StringVar(&f.s3.Endpoint, "endpoint", "", "URL of an S3-compatible service (default: AWS_ENDPOINT_URL, or Amazon S3)")
	fl.StringVar(&f.s3.Region, "region", "", "region of the bucket (default: AWS_REGION, or as reported by the service)")
	fl.StringVar(&f.s3.AddressingStyle, "addressing-style", "auto", "how requests name the bucket: path, virtual (in the host name) or auto")
	fl.BoolVar(&f.s3.InstanceCredentials, "instance-credentials", false, "request credentials from the EC2, ECS or EKS metadata service")
}

func (f *bucketFlags) open(url string) (objstore.Store, error) {
	f.s3.URL = url
	return s3.Open(f.s3)
}

// rejectBucketFlags fails if a flag is set that a backup in a directory would ignore.
func rejectBucketFlags(cmd *cobra.Command) error {
	for _, name := range []string{"time", "allow-missing", "store-id", "endpoint", "region", "addressing-style", "instance-credentials"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s applies only to a continuous backup, such as s3://bucket/prefix", name)
		}
	}
	return nil
}

func bucketError(url string, err error) error {
	if errors.Is(err, engine.ErrAmbiguousBackup) {
		return fmt.Errorf("%s: %w\nuse --store-id to select one", url, err)
	}
	if errors.Is(err, engine.ErrNoBackup) {
		return fmt.Errorf("%s: %w\nif the server used only the object-store tier, run `strandline restore tier`", url, err)
	}
	return fmt.Errorf("%s: %w", url, err)
}

func warnOfProblems(cmd *cobra.Command, b *engine.ObjectBackup) {
	for _, problem := range b.Problems {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: store %s: %s\n", b.StoreID, problem)
	}
}

func newBackupList() *cobra.Command {
	var f bucketFlags
	var format string
	cmd := &cobra.Command{
		Use:     "list URL",
		Short:   "Show the times to which the continuous backups in an object store can be restored",
		Example: "  strandline backup list s3://bucket/prefix",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if format != "table" && format != "json" {
				return fmt.Errorf("unknown format %q: expected table or json", format)
			}
			store, err := f.open(args[0])
			if err != nil {
				return err
			}
			backups, err := engine.ListObjectBackups(cmd.Context(), store, f.storeID)
			if err != nil {
				return bucketError(args[0], err)
			}
			if format == "json" {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(backups)
			}
			for _, b := range backups {
				warnOfProblems(cmd, b)
			}
			return writeObjectBackups(cmd.OutOrStdout(), backups...)
		},
	}
	f.add(cmd)
	formatFlag(cmd.Flags(), &format, "table", "output format: table or json")
	return cmd
}

// writeObjectBackups prints one row per recoverable range.
func writeObjectBackups(w io.Writer, backups ...*engine.ObjectBackup) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "STORE ID\tHOSTS\tSHARDS\tOBJECTS\tBYTES\tRECOVERABLE FROM\tTO")
	for _, b := range backups {
		row := func(from, to string) {
			fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%d\t%s\t%s\n", b.StoreID, cmp.Or(strings.Join(b.Hosts, ","), "-"), b.Shards, b.Objects, b.Bytes, from, to)
		}
		for _, r := range b.Ranges {
			row(r.From.Format(time.RFC3339Nano), r.To.Format(time.RFC3339Nano))
		}
		if n := len(b.Ranges); !b.Latest.IsZero() && (n == 0 || b.Latest.After(b.Ranges[n-1].To)) {
			row("(without --time)", b.Latest.Format(time.RFC3339Nano))
		} else if n == 0 {
			row("-", "-")
		}
	}
	return t.Flush()
}

// verifyBucket verifies a continuous backup and prints its recoverable ranges.
func verifyBucket(cmd *cobra.Command, f *bucketFlags, url string) (err error) {
	store, err := f.open(url)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM) // to remove the temporary files
	defer stop()
	temp, err := os.MkdirTemp("", "strandline-verify-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	var problems []string // printed afterwards, because the progress bar would overwrite them
	update, end := progressOfBytes(cmd.ErrOrStderr())
	b, err := engine.VerifyObjectBackup(ctx, store, temp, &engine.ObjectRestoreOptions{StoreID: f.storeID, Progress: update}, func(key string, err error) {
		problems = append(problems, key+": "+strings.TrimPrefix(err.Error(), key+": "))
	})
	end()
	out := cmd.OutOrStdout()
	for _, problem := range problems {
		fmt.Fprintln(out, problem)
	}
	if err != nil {
		return bucketError(url, err)
	}
	if len(problems) > 0 {
		return fmt.Errorf("%s: %w: %d", url, errDamaged, len(problems))
	}
	warnOfProblems(cmd, b)
	fmt.Fprintf(out, "the backup in %s is valid\n", url)
	return writeObjectBackups(out, b)
}
