package main

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/engine"
)

func newBackupReleaseObjects() *cobra.Command {
	var f queryFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "release-objects",
		Short: "Let garbage collection delete the unused objects that it holds in the object store",
		Long: `The server holds unused objects from before its last start for up to 30 days, in case its data directory is a copy and
the original needs them. This command confirms that it is not a copy, so that the next garbage collection deletes them.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !yes {
				if err := confirm(cmd, "The objects will be deleted permanently, even if another copy of the data directory uses them."); err != nil {
					return err
				}
			}

			response, err := f.Change(cmd.Context(), "/api/v1/admin/object_store/release", nil)
			if err != nil {
				return err
			}
			if f.format == "json" {
				return writeJSON(cmd.OutOrStdout(), response)
			}

			var held engine.HeldGarbage
			if err := json.Unmarshal(response.Data, &held); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "released %d objects with %d bytes\n", held.Objects, held.Bytes)
			return err
		},
	}
	f.clusterFlags(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return cmd
}
