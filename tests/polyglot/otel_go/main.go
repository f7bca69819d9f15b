// A gateway with ordinary OpenTelemetry tracing, no exporter, and no flocktime code.
//
// It calls the URL in its argument for each request, and prints its own URL when it listens.
package main

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/trace"
)

func main() {
	otel.SetTracerProvider(trace.NewTracerProvider())
	// Go's SDK has no propagator by default. Every service that takes part in traces sets these two.
	otel.SetTextMapPropagator(propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{}))

	client := &http.Client{Transport: otelhttp.NewTransport(http.DefaultTransport)}
	forward := func(w http.ResponseWriter, r *http.Request) {
		// This is a new request, so only OpenTelemetry can pass a header on.
		request, err := http.NewRequestWithContext(r.Context(), http.MethodGet, os.Args[1], nil)
		if err != nil {
			log.Fatal(err)
		}
		response, err := client.Do(request)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer response.Body.Close()
		w.WriteHeader(response.StatusCode)
		io.Copy(w, response.Body)
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("{\"url\": \"http://%s\"}\n", listener.Addr())
	log.Fatal(http.Serve(listener, otelhttp.NewHandler(http.HandlerFunc(forward), "gateway")))
}
