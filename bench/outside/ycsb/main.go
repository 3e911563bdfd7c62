// Command ycsb runs go-ycsb's core workload with its driver for etcd, and prints its measurements.
// The main of go-ycsb would link the drivers of all other databases. Each argument is a property:
//
//	ycsb etcd.endpoints=127.0.0.1:2379 dotransactions=false recordcount=1000
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/magiconair/properties"
	_ "github.com/pingcap/go-ycsb/db/etcd" // registers "etcd"
	"github.com/pingcap/go-ycsb/pkg/client"
	"github.com/pingcap/go-ycsb/pkg/measurement"
	_ "github.com/pingcap/go-ycsb/pkg/workload" // registers "core"
	"github.com/pingcap/go-ycsb/pkg/ycsb"
	clientv3 "go.etcd.io/etcd/client/v3"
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
	endpoints := strings.Split(settings.GetString("etcd.endpoints", ""), ",")
	forScans, err := clientv3.NewFromURLs(endpoints)
	if err != nil {
		return err
	}
	measured := client.DbWrapper{DB: scanner{db, forScans}}
	client.NewClient(settings, workload, measured).Run(context.Background())
	measurement.Output()
	return errors.Join(db.Close(), forScans.Close())
}
