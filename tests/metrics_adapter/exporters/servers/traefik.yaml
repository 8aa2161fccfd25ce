# Both the static and the dynamic configuration.
global: {checkNewVersion: false, sendAnonymousUsage: false}
entryPoints:
  web: {address: "127.0.0.1:8000"}
  traefik: {address: "127.0.0.1:8001"}
metrics: {prometheus: {}}
providers: {file: {filename: traefik.yaml}}
http:
  routers:
    work: {rule: "Path(`/work`)", service: work}
  services:
    work: {loadBalancer: {servers: [{url: "http://127.0.0.1:8002"}]}}
