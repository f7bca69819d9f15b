// A gateway with ordinary OpenTelemetry tracing, no exporter, and no flocktime code.
//
// It calls the URL in its argument for each request, and prints its own URL when it listens.

const { context, propagation, trace } = require("@opentelemetry/api");
const { AsyncLocalStorageContextManager } = require("@opentelemetry/context-async-hooks");
const { CompositePropagator, W3CBaggagePropagator, W3CTraceContextPropagator } = require("@opentelemetry/core");
const { registerInstrumentations } = require("@opentelemetry/instrumentation");
const { HttpInstrumentation } = require("@opentelemetry/instrumentation-http");
const { TracerProvider } = require("@opentelemetry/sdk-trace");

const propagators = [new W3CTraceContextPropagator(), new W3CBaggagePropagator()];
context.setGlobalContextManager(new AsyncLocalStorageContextManager());
propagation.setGlobalPropagator(new CompositePropagator({ propagators }));
trace.setGlobalTracerProvider(new TracerProvider());
registerInstrumentations({ instrumentations: [new HttpInstrumentation()] });

// The instrumentation patches this module when it is loaded.
const http = require("node:http");

const server = http.createServer((_, response) => {
  // This is a new request, so only OpenTelemetry can pass a header on.
  http
    .get(process.argv[2], (answer) => answer.pipe(response.writeHead(answer.statusCode)))
    .on("error", (error) => response.writeHead(502).end(error.message));
});
server.listen(0, "127.0.0.1", () => console.log(JSON.stringify({ url: `http://127.0.0.1:${server.address().port}` })));
