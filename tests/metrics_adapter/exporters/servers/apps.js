// `apps.js NAME` serves /work?ms=DELAY on port 8000, with one exporter in its default settings.
const { setTimeout: sleep } = require("timers/promises");
const host = "127.0.0.1";
const work = (request) => sleep(Number(request.url.split("=")[1]), "done");
const answer = async (request, response) => response.end(await work(request));

const apps = {
  express() {
    require("express")().use(require("express-prom-bundle")({})).get("/work", answer).listen(8000, host);
  },
  async fastify() {
    const app = require("fastify")();
    await app.register(require("fastify-metrics"), { endpoint: "/metrics" });
    await app.get("/work", work).listen({ port: 8000, host });
  },
  opentelemetry() {
    const { HttpInstrumentation } = require("@opentelemetry/instrumentation-http");
    const instrumentation = new HttpInstrumentation();
    const { PrometheusExporter } = require("@opentelemetry/exporter-prometheus");
    const { MeterProvider } = require("@opentelemetry/sdk-metrics");
    instrumentation.setMeterProvider(new MeterProvider({ readers: [new PrometheusExporter({ host, port: 8001 })] }));
    require("http").createServer(answer).listen(8000, host);
  },
};
apps[process.argv[2]]();
