"""`apps.py NAME` serves /work?ms=DELAY on port 8000, with one exporter in its default settings."""

import asyncio
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import prometheus_client
import uvicorn

HOST, PORT, METRICS_PORT = "127.0.0.1", 8000, 8001
urlpatterns = []


async def work(ms: int) -> str:
    await asyncio.sleep(ms / 1000)
    return "done"


def sleep(ms):
    time.sleep(int(ms) / 1000)
    return b"done"


def api(handler=work):
    from fastapi import FastAPI

    app = FastAPI()
    app.get("/work")(handler)
    return app


def fastapi():
    from prometheus_fastapi_instrumentator import Instrumentator

    app = api()
    Instrumentator().instrument(app).expose(app)
    return app


def starlette():
    from starlette_exporter import PrometheusMiddleware, handle_metrics

    app = api()
    app.add_middleware(PrometheusMiddleware)
    app.add_route("/metrics", handle_metrics)
    return app


def litestar():
    from litestar import Litestar, get
    from litestar.plugins.prometheus import PrometheusConfig, PrometheusController

    return Litestar([get("/work")(work), PrometheusController], middleware=[PrometheusConfig().middleware])


def opentelemetry():
    from opentelemetry.exporter.prometheus import PrometheusMetricReader
    from opentelemetry.instrumentation.asgi import OpenTelemetryMiddleware
    from opentelemetry.sdk.metrics import MeterProvider

    prometheus_client.start_http_server(METRICS_PORT, HOST)
    return OpenTelemetryMiddleware(api(), meter_provider=MeterProvider([PrometheusMetricReader()]))


def flask():
    from flask import Flask, request
    from prometheus_flask_exporter import PrometheusMetrics
    from uvicorn.middleware.wsgi import WSGIMiddleware

    app = Flask(__name__)
    PrometheusMetrics(app)
    app.add_url_rule("/work", "work", lambda: sleep(request.args["ms"]))
    return WSGIMiddleware(app)


def django():
    from django.conf import settings
    from django.core.asgi import get_asgi_application
    from django.http import HttpResponse
    from django.urls import include, path

    middleware = [f"django_prometheus.middleware.Prometheus{when}Middleware" for when in ("Before", "After")]
    settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=[HOST], MIDDLEWARE=middleware)
    urlpatterns.append(path("work", lambda request: HttpResponse(sleep(request.GET["ms"])), name="work"))
    urlpatterns.append(path("", include("django_prometheus.urls")))
    return get_asgi_application()


def grpc():
    import grpc
    from py_grpc_prometheus.prometheus_server_interceptor import PromServerInterceptor

    handler = grpc.method_handlers_generic_handler(
        "App", {"Work": grpc.unary_unary_rpc_method_handler(lambda ms, _: sleep(ms))}
    )
    server = grpc.server(
        ThreadPoolExecutor(8), [handler], [PromServerInterceptor(enable_handling_time_histogram=True)]
    )
    port = server.add_insecure_port(f"{HOST}:0")
    server.start()
    prometheus_client.start_http_server(METRICS_PORT, HOST)
    call = grpc.insecure_channel(f"{HOST}:{port}").unary_unary("/App/Work")
    app = api(lambda ms: call(ms.encode()))
    app.state.server = server  # a server that is collected stops
    return app


def triton():
    import httpx
    import numpy as np
    from pytriton.model_config import ModelConfig, Tensor
    from pytriton.triton import Triton, TritonConfig

    def infer(requests):
        sleep(requests[0]["ms"][0])
        return [{"slept": requests[0]["ms"]}]

    server = Triton(
        config=TritonConfig(
            http_address=HOST, http_port=8003, allow_grpc=False, metrics_address=HOST, metrics_port=METRICS_PORT
        )
    )
    tensors = ([Tensor(name=name, dtype=np.int32, shape=(1,))] for name in ("ms", "slept"))
    server.bind("work", infer, *tensors, config=ModelConfig(batching=False))
    server.run()
    client, tensor = (
        httpx.Client(base_url=f"http://{HOST}:8003"),
        {"name": "ms", "shape": [1], "datatype": "INT32"},
    )
    return api(
        lambda ms: (
            client.post("/v2/models/work/infer", json={"inputs": [tensor | {"data": [int(ms)]}]})
            .raise_for_status()
            .text
        )
    )


if __name__ == "__main__":
    uvicorn.run(globals()[sys.argv[1]](), host=HOST, port=PORT, log_level="warning")
