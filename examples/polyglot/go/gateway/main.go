// A gateway that keeps causal order. It answers each request with the response of an upstream service.
//
//	go run ./gateway UPSTREAM_URL
package main

import (
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"

	"flocktime"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: gateway UPSTREAM_URL")
	}
	upstream := os.Args[1]

	clock := flocktime.NewClock(flocktime.DefaultPolicy)
	slog.SetDefault(slog.New(clock.LogHandler(slog.NewJSONHandler(os.Stdout, nil))))
	client := &http.Client{Transport: clock.Transport(nil)}

	forward := func(w http.ResponseWriter, r *http.Request) {
		slog.Info("calling upstream")
		response, err := client.Get(upstream)
		if err != nil {
			slog.Error("upstream failed", "error", err)
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer response.Body.Close()
		slog.Info("upstream answered", "status", response.StatusCode)
		w.WriteHeader(response.StatusCode)
		if _, err := io.Copy(w, response.Body); err != nil {
			panic(http.ErrAbortHandler) // The caller must not take a partial body for a whole one.
		}
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	slog.Info("listening", "url", "http://"+listener.Addr().String())
	log.Fatal(http.Serve(listener, clock.Middleware(http.HandlerFunc(forward))))
}
