// Command ycsb runs go-ycsb's core workload with its driver for etcd, and prints its measurements.
// The main of go-ycsb would link the drivers of all other databases. Each argument is a property:
//
//	ycsb etcd.endpoints=127.0.0.1:2379 dotransactions=false recordcount=1000
package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/magiconair/properties"
	_ "github.com/pingcap/go-ycsb/db/etcd" // registers "etcd"
	"github.com/pingcap/go-ycsb/pkg/client"
	"github.com/pingcap/go-ycsb/pkg/measurement"
	_ "github.com/pingcap/go-ycsb/pkg/workload" // registers "core"
	"github.com/pingcap/go-ycsb/pkg/ycsb"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "ycsb:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	settings, err := properties.LoadString(strings.Join(args, "\n"))
	if err != nil {
		return err
	}
	measurement.InitMeasure(settings)
	workload, err := ycsb.GetWorkloadCreator("core").Create(settings)
	if err != nil {
		return err
	}
	db, err := ycsb.GetDBCreator("etcd").Create(settings)
	if err != nil {
		return err
	}
	client.NewClient(settings, workload, client.DbWrapper{DB: db}).Run(context.Background())
	measurement.Output()
	return db.Close()
}
