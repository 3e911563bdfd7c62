package ctl

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

type dashboardCommand struct {
	*Remote
	port uint16
}

func newDashboard() *cobra.Command {
	d := &dashboardCommand{}
	cmd := &cobra.Command{
		Use:   "dashboard",
		Short: "Serve the dashboard to a browser on this machine, with your credentials",
		Long: `Serve a cluster's dashboard on loopback, until Ctrl-C. Requests go to the cluster
with this command's certificate and user, so the browser needs neither. Whoever has the
printed link has those rights; each run has another link.`,
		Example: `  miruvor dashboard --context prod
  miruvor dashboard --port 8080    # for ssh -L 8080:127.0.0.1:8080`,
		Args: cobra.NoArgs,
		RunE: d.run,
	}
	d.Remote = AddRemote(cmd)
	cmd.Flags().Uint16Var(&d.port, "port", 0, "port on 127.0.0.1, else any free one")
	return cmd
}

func (d *dashboardCommand) run(cmd *cobra.Command, _ []string) error {
	if err := d.do(cmd, func(ctx context.Context, client *httpclient.Client) error {
		_, err := client.Status(ctx)
		return err
	}); err != nil {
		return err
	}
	client, err := d.open()
	if err != nil {
		return err
	}
	defer client.Close()
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(d.port))))
	if err != nil {
		return err
	}
	secret := rand.Text()
	link := url.URL{Scheme: "http", Host: listener.Addr().String(), Path: "/" + secret + "/"}
	if d.signIn.tenant != "" {
		link.RawQuery = url.Values{"tenant": {d.signIn.tenant}}.Encode()
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "miruvor: open this link; Ctrl-C ends it")
	fmt.Fprintln(cmd.OutOrStdout(), link.String())
	server := &http.Server{
		Handler: below(secret, proxyTo(client)), ReadHeaderTimeout: 10 * time.Second,
	}
	defer context.AfterFunc(cmd.Context(), func() { _ = server.Close() })()
	if err := server.Serve(listener); cmd.Context().Err() == nil {
		return err
	}
	return nil
}

// below serves the paths below a secret. A cookie would also go to the machine's other ports.
func below(secret string, next http.Handler) http.Handler {
	stripped := http.StripPrefix("/"+secret, next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first, _, isBelow := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		w.Header().Set("Referrer-Policy", "no-referrer")
		if !isBelow || subtle.ConstantTimeCompare([]byte(first), []byte(secret)) != 1 {
			http.Error(w, "open the whole link that miruvor dashboard has printed",
				http.StatusForbidden)
			return
		}
		stripped.ServeHTTP(w, r)
	})
}

// forwardedHeaders are those that the dashboard needs. A browser also sends the cookies of other
// local servers, and an origin that the node would take for another site.
var forwardedHeaders = []string{
	"Accept", "Authorization", "Content-Type", "If-Match", "If-None-Match", "Last-Event-Id",
	"Range", "X-Requested-With", kvjson.TenantHeader,
}

func proxyTo(client *httpclient.Client) http.Handler {
	return &httputil.ReverseProxy{
		Transport: client, FlushInterval: -1, ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.RawQuery, r.Out.Header = r.In.URL.RawQuery, http.Header{}
			for _, name := range forwardedHeaders {
				if values := r.In.Header[name]; values != nil {
					r.Out.Header[name] = values
				}
			}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			w.Header().Set("Content-Type", kvjson.ProblemType)
			w.WriteHeader(http.StatusBadGateway)
			_ = term.PrintJSON(w, map[string]string{"detail": err.Error()})
		},
	}
}
