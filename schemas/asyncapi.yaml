# Made by `piriscale schema` from the code in schemas/; not to be edited by hand.
asyncapi: 3.0.0
info:
  title: piriscale
  version: 1.0.0
  description: |
    Run-time CPU and memory scaling for containers on vehicle computers.

    - Every message is a map, written as MessagePack (application/vnd.msgpack). JSON (application/json) is accepted
      on every topic, if its first byte is an opening brace or white space; a request or an action in JSON is
      answered in JSON.
    - On input only the fields listed as required are needed; those that the topic carries may be left out. On output
      absent values are left out, never null. Unknown fields are ignored, but an unknown *limit* is refused
      (`UNSUPPORTED`), so that the sender knows that it is not set.
    - At most 131072 bytes; no NaN, no infinities, no binary values. An application's metrics are read more
      leniently: as an array, with a BOM or padding, and an unusable field costs only that field.
    - CPU is millicores, memory MiB, both integers. In a target or a desired state an absent limit is not asked for;
      in an actual state it is unlimited.
    - MQTT 3.1.1 is enough: nothing depends on properties of MQTT 5. Metrics may be published with QoS 0 or 1.
    - A configured `topic_prefix` is put before every address. Under `debug/` every message is repeated as
      JSON, for people, except those under `secrets/`. An empty payload on a retained topic deletes what is retained.
  license:
    name: Apache-2.0
    url: https://www.apache.org/licenses/LICENSE-2.0
  tags:
  - name: monitoring_server
    description: watches metrics, raises performance events
  - name: policy_manager
    description: decides whether, and to what limits, to scale
  - name: action_controller
    description: carries out one scaling step by step
  - name: resource_manager
    description: owns capacity, reservations and the desired state
  - name: node_agent
    description: changes limits of running containers, reads from the kernel what is in force
  - name: metrics_adapter
    description: turns what applications already offer into metrics
  - name: debug_tap
    description: repeats every message as JSON, for people
  - name: dashboard
    description: shows the live picture as a web page
  - name: cli
    description: the command piriscale
  - name: application
    description: an application, or an ECU that watches it
  - name: anyone
    description: any client that the broker's access rules allow
defaultContentType: application/vnd.msgpack
servers:
  vehicle:
    host: 127.0.0.1:1883
    protocol: mqtt
    description: The broker of the vehicle, as `piriscale up` starts it; yours may be elsewhere.
channels:
  nodeMetrics:
    address: metrics/{node}/node
    description: QoS 0, not retained.
    messages:
      NodeMetrics:
        $ref: '#/components/messages/NodeMetrics'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  containerMetrics:
    address: metrics/{node}/containers
    description: QoS 0, not retained.
    messages:
      ContainerMetrics:
        $ref: '#/components/messages/ContainerMetrics'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  appMetrics:
    address: metrics/{node}/app/{workload}
    description: QoS 0, not retained.
    messages:
      AppMetrics:
        $ref: '#/components/messages/AppMetrics'
    parameters:
      node:
        $ref: '#/components/parameters/node'
      workload:
        $ref: '#/components/parameters/workload'
  appValue:
    address: metrics/{node}/app/{workload}/{metric}
    description: QoS 0, not retained.
    messages:
      AppValue:
        $ref: '#/components/messages/AppValue'
    parameters:
      node:
        $ref: '#/components/parameters/node'
      workload:
        $ref: '#/components/parameters/workload'
      metric:
        $ref: '#/components/parameters/metric'
  peakAnnouncement:
    address: metrics/{node}/peak/{workload}
    description: QoS 0, not retained.
    messages:
      PeakAnnouncement:
        $ref: '#/components/messages/PeakAnnouncement'
    parameters:
      node:
        $ref: '#/components/parameters/node'
      workload:
        $ref: '#/components/parameters/workload'
  peakReply:
    address: metrics/{node}/peak/{workload}/reply
    description: QoS 0, not retained.
    messages:
      PeakReply:
        $ref: '#/components/messages/PeakReply'
    parameters:
      node:
        $ref: '#/components/parameters/node'
      workload:
        $ref: '#/components/parameters/workload'
  perfDegraded:
    address: perf/degraded
    description: QoS 1, not retained.
    messages:
      PerfDegraded:
        $ref: '#/components/messages/PerfDegraded'
  perfRecovered:
    address: perf/recovered
    description: QoS 1, not retained.
    messages:
      PerfRecovered:
        $ref: '#/components/messages/PerfRecovered'
  perfOutcome:
    address: perf/outcome
    description: QoS 1, not retained.
    messages:
      PerfOutcome:
        $ref: '#/components/messages/PerfOutcome'
  perfEffect:
    address: perf/effect
    description: QoS 1, not retained.
    messages:
      PerfEffect:
        $ref: '#/components/messages/PerfEffect'
  perfState:
    address: perf/state/{node}/{workload}
    description: QoS 1, retained.
    messages:
      PerfState:
        $ref: '#/components/messages/PerfState'
    parameters:
      node:
        $ref: '#/components/parameters/node'
      workload:
        $ref: '#/components/parameters/workload'
  workloadHealth:
    address: perf/health/{node}/{workload}
    description: QoS 1, retained.
    messages:
      WorkloadHealth:
        $ref: '#/components/messages/WorkloadHealth'
    parameters:
      node:
        $ref: '#/components/parameters/node'
      workload:
        $ref: '#/components/parameters/workload'
  scalingAction:
    address: scaling/action
    description: QoS 1, not retained.
    messages:
      ScalingAction:
        $ref: '#/components/messages/ScalingAction'
  signedAction:
    address: scaling/action/{component}/{instance}
    description: QoS 1, not retained.
    messages:
      SignedAction:
        $ref: '#/components/messages/SignedAction'
    parameters:
      component:
        $ref: '#/components/parameters/component'
      instance:
        $ref: '#/components/parameters/instance'
  scalingStatus:
    address: scaling/status
    description: QoS 1, not retained.
    messages:
      ScalingStatus:
        $ref: '#/components/messages/ScalingStatus'
  nodeLoans:
    address: scaling/loans/{node}
    description: QoS 1, retained.
    messages:
      NodeLoans:
        $ref: '#/components/messages/NodeLoans'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  workloadDemand:
    address: scaling/demand/{node}/{workload}
    description: QoS 1, retained.
    messages:
      WorkloadDemand:
        $ref: '#/components/messages/WorkloadDemand'
    parameters:
      node:
        $ref: '#/components/parameters/node'
      workload:
        $ref: '#/components/parameters/workload'
  recommendation:
    address: scaling/recommendation/{node}/{workload}
    description: QoS 1, retained.
    messages:
      Recommendation:
        $ref: '#/components/messages/Recommendation'
    parameters:
      node:
        $ref: '#/components/parameters/node'
      workload:
        $ref: '#/components/parameters/workload'
  nodeMoments:
    address: scaling/moments/{node}
    description: QoS 1, retained.
    messages:
      NodeMoments:
        $ref: '#/components/messages/NodeMoments'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  validateRequest:
    address: resources/validate
    description: QoS 1, not retained.
    messages:
      ValidateRequest:
        $ref: '#/components/messages/ValidateRequest'
  validateReply:
    address: resources/validate/reply
    description: QoS 1, not retained.
    messages:
      ValidateReply:
        $ref: '#/components/messages/ValidateReply'
  desiredRequest:
    address: resources/desired
    description: QoS 1, not retained.
    messages:
      DesiredRequest:
        $ref: '#/components/messages/DesiredRequest'
  desiredReply:
    address: resources/desired/reply
    description: QoS 1, not retained.
    messages:
      DesiredReply:
        $ref: '#/components/messages/DesiredReply'
  actualReport:
    address: resources/actual
    description: QoS 1, not retained.
    messages:
      ActualReport:
        $ref: '#/components/messages/ActualReport'
  actualReply:
    address: resources/actual/reply
    description: QoS 1, not retained.
    messages:
      ActualReply:
        $ref: '#/components/messages/ActualReply'
  reconcile:
    address: resources/reconcile
    description: QoS 1, not retained.
    messages:
      Reconcile:
        $ref: '#/components/messages/Reconcile'
  resourceState:
    address: resources/state/{node}/{workload}
    description: QoS 1, retained.
    messages:
      ResourceState:
        $ref: '#/components/messages/ResourceState'
    parameters:
      node:
        $ref: '#/components/parameters/node'
      workload:
        $ref: '#/components/parameters/workload'
  nodeCapacity:
    address: resources/capacity/{node}
    description: QoS 1, retained.
    messages:
      NodeCapacity:
        $ref: '#/components/messages/NodeCapacity'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  permitRequest:
    address: resources/permit/{node}
    description: QoS 0, not retained.
    messages:
      PermitRequest:
        $ref: '#/components/messages/PermitRequest'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  permit:
    address: node/{node}/permit
    description: QoS 1, not retained.
    messages:
      Permit:
        $ref: '#/components/messages/Permit'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  permitStatus:
    address: node/{node}/permit/status
    description: QoS 1, retained.
    messages:
      PermitStatus:
        $ref: '#/components/messages/PermitStatus'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  nodeLimits:
    address: node/{node}/limits
    description: QoS 1, retained.
    messages:
      NodeLimits:
        $ref: '#/components/messages/NodeLimits'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  instantChange:
    address: node/{node}/instant
    description: QoS 1, not retained.
    messages:
      InstantChange:
        $ref: '#/components/messages/InstantChange'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  updateRequest:
    address: node/{node}/update
    description: QoS 1, not retained.
    messages:
      UpdateRequest:
        $ref: '#/components/messages/UpdateRequest'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  updateReply:
    address: node/{node}/update/reply
    description: QoS 1, not retained.
    messages:
      UpdateReply:
        $ref: '#/components/messages/UpdateReply'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  statusRequest:
    address: node/{node}/status/get
    description: QoS 1, not retained.
    messages:
      StatusRequest:
        $ref: '#/components/messages/StatusRequest'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  statusReply:
    address: node/{node}/status/reply
    description: QoS 1, not retained.
    messages:
      StatusReply:
        $ref: '#/components/messages/StatusReply'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  nodeSnapshot:
    address: node/{node}/actual
    description: QoS 1, retained.
    messages:
      NodeSnapshot:
        $ref: '#/components/messages/NodeSnapshot'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  nodeInfo:
    address: node/{node}/info
    description: QoS 1, retained.
    messages:
      NodeInfo:
        $ref: '#/components/messages/NodeInfo'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  nodeEvents:
    address: node/{node}/events
    description: QoS 1, retained.
    messages:
      NodeEvents:
        $ref: '#/components/messages/NodeEvents'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  nodeSources:
    address: node/{node}/sources
    description: QoS 1, retained.
    messages:
      NodeSources:
        $ref: '#/components/messages/NodeSources'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  sourceSecrets:
    address: secrets/{node}/sources
    description: QoS 1, retained.
    messages:
      SourceSecrets:
        $ref: '#/components/messages/SourceSecrets'
    parameters:
      node:
        $ref: '#/components/parameters/node'
  componentStatus:
    address: component/{component}/{instance}
    description: QoS 1, retained.
    messages:
      ComponentStatus:
        $ref: '#/components/messages/ComponentStatus'
    parameters:
      component:
        $ref: '#/components/parameters/component'
      instance:
        $ref: '#/components/parameters/instance'
  scalingControl:
    address: control/scaling
    description: QoS 1, retained.
    messages:
      ScalingControl:
        $ref: '#/components/messages/ScalingControl'
  vehicleMode:
    address: control/mode
    description: QoS 1, retained.
    messages:
      VehicleMode:
        $ref: '#/components/messages/VehicleMode'
  controlState:
    address: control/state
    description: QoS 1, retained.
    messages:
      ControlState:
        $ref: '#/components/messages/ControlState'
  notice:
    address: scaling/notice/{component}
    description: QoS 1, not retained.
    messages:
      Notice:
        $ref: '#/components/messages/Notice'
    parameters:
      component:
        $ref: '#/components/parameters/component'
  deadLetter:
    address: deadletter/{component}
    description: QoS 0, not retained.
    messages:
      DeadLetter:
        $ref: '#/components/messages/DeadLetter'
    parameters:
      component:
        $ref: '#/components/parameters/component'
operations:
  monitoring_server.receive.NodeMetrics:
    action: receive
    channel:
      $ref: '#/channels/nodeMetrics'
    messages:
    - $ref: '#/channels/nodeMetrics/messages/NodeMetrics'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  monitoring_server.receive.ContainerMetrics:
    action: receive
    channel:
      $ref: '#/channels/containerMetrics'
    messages:
    - $ref: '#/channels/containerMetrics/messages/ContainerMetrics'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  monitoring_server.receive.AppMetrics:
    action: receive
    channel:
      $ref: '#/channels/appMetrics'
    messages:
    - $ref: '#/channels/appMetrics/messages/AppMetrics'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  monitoring_server.receive.AppValue:
    action: receive
    channel:
      $ref: '#/channels/appValue'
    messages:
    - $ref: '#/channels/appValue/messages/AppValue'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  monitoring_server.receive.PerfOutcome:
    action: receive
    channel:
      $ref: '#/channels/perfOutcome'
    messages:
    - $ref: '#/channels/perfOutcome/messages/PerfOutcome'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  monitoring_server.receive.PerfState:
    action: receive
    channel:
      $ref: '#/channels/perfState'
    messages:
    - $ref: '#/channels/perfState/messages/PerfState'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  monitoring_server.receive.WorkloadHealth:
    action: receive
    channel:
      $ref: '#/channels/workloadHealth'
    messages:
    - $ref: '#/channels/workloadHealth/messages/WorkloadHealth'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  monitoring_server.receive.NodeLoans:
    action: receive
    channel:
      $ref: '#/channels/nodeLoans'
    messages:
    - $ref: '#/channels/nodeLoans/messages/NodeLoans'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  monitoring_server.receive.NodeSnapshot:
    action: receive
    channel:
      $ref: '#/channels/nodeSnapshot'
    messages:
    - $ref: '#/channels/nodeSnapshot/messages/NodeSnapshot'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  monitoring_server.receive.NodeInfo:
    action: receive
    channel:
      $ref: '#/channels/nodeInfo'
    messages:
    - $ref: '#/channels/nodeInfo/messages/NodeInfo'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  monitoring_server.receive.ComponentStatus:
    action: receive
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  monitoring_server.receive.ControlState:
    action: receive
    channel:
      $ref: '#/channels/controlState'
    messages:
    - $ref: '#/channels/controlState/messages/ControlState'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  monitoring_server.send.PerfDegraded:
    action: send
    channel:
      $ref: '#/channels/perfDegraded'
    messages:
    - $ref: '#/channels/perfDegraded/messages/PerfDegraded'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  monitoring_server.send.PerfRecovered:
    action: send
    channel:
      $ref: '#/channels/perfRecovered'
    messages:
    - $ref: '#/channels/perfRecovered/messages/PerfRecovered'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  monitoring_server.send.PerfState:
    action: send
    channel:
      $ref: '#/channels/perfState'
    messages:
    - $ref: '#/channels/perfState/messages/PerfState'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  monitoring_server.send.WorkloadHealth:
    action: send
    channel:
      $ref: '#/channels/workloadHealth'
    messages:
    - $ref: '#/channels/workloadHealth/messages/WorkloadHealth'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  monitoring_server.send.ComponentStatus:
    action: send
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  monitoring_server.send.DeadLetter:
    action: send
    channel:
      $ref: '#/channels/deadLetter'
    messages:
    - $ref: '#/channels/deadLetter/messages/DeadLetter'
    tags:
    - name: monitoring_server
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  policy_manager.receive.ContainerMetrics:
    action: receive
    channel:
      $ref: '#/channels/containerMetrics'
    messages:
    - $ref: '#/channels/containerMetrics/messages/ContainerMetrics'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  policy_manager.receive.PeakAnnouncement:
    action: receive
    channel:
      $ref: '#/channels/peakAnnouncement'
    messages:
    - $ref: '#/channels/peakAnnouncement/messages/PeakAnnouncement'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/peakReply'
      messages:
      - $ref: '#/channels/peakReply/messages/PeakReply'
  policy_manager.receive.PerfDegraded:
    action: receive
    channel:
      $ref: '#/channels/perfDegraded'
    messages:
    - $ref: '#/channels/perfDegraded/messages/PerfDegraded'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  policy_manager.receive.PerfRecovered:
    action: receive
    channel:
      $ref: '#/channels/perfRecovered'
    messages:
    - $ref: '#/channels/perfRecovered/messages/PerfRecovered'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  policy_manager.receive.ScalingStatus:
    action: receive
    channel:
      $ref: '#/channels/scalingStatus'
    messages:
    - $ref: '#/channels/scalingStatus/messages/ScalingStatus'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  policy_manager.receive.NodeLoans:
    action: receive
    channel:
      $ref: '#/channels/nodeLoans'
    messages:
    - $ref: '#/channels/nodeLoans/messages/NodeLoans'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.receive.WorkloadDemand:
    action: receive
    channel:
      $ref: '#/channels/workloadDemand'
    messages:
    - $ref: '#/channels/workloadDemand/messages/WorkloadDemand'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.receive.Recommendation:
    action: receive
    channel:
      $ref: '#/channels/recommendation'
    messages:
    - $ref: '#/channels/recommendation/messages/Recommendation'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.receive.ResourceState:
    action: receive
    channel:
      $ref: '#/channels/resourceState'
    messages:
    - $ref: '#/channels/resourceState/messages/ResourceState'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.receive.NodeCapacity:
    action: receive
    channel:
      $ref: '#/channels/nodeCapacity'
    messages:
    - $ref: '#/channels/nodeCapacity/messages/NodeCapacity'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.receive.PermitStatus:
    action: receive
    channel:
      $ref: '#/channels/permitStatus'
    messages:
    - $ref: '#/channels/permitStatus/messages/PermitStatus'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.receive.NodeLimits:
    action: receive
    channel:
      $ref: '#/channels/nodeLimits'
    messages:
    - $ref: '#/channels/nodeLimits/messages/NodeLimits'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.receive.NodeSnapshot:
    action: receive
    channel:
      $ref: '#/channels/nodeSnapshot'
    messages:
    - $ref: '#/channels/nodeSnapshot/messages/NodeSnapshot'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.receive.ComponentStatus:
    action: receive
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.receive.ScalingControl:
    action: receive
    channel:
      $ref: '#/channels/scalingControl'
    messages:
    - $ref: '#/channels/scalingControl/messages/ScalingControl'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.receive.VehicleMode:
    action: receive
    channel:
      $ref: '#/channels/vehicleMode'
    messages:
    - $ref: '#/channels/vehicleMode/messages/VehicleMode'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.receive.ControlState:
    action: receive
    channel:
      $ref: '#/channels/controlState'
    messages:
    - $ref: '#/channels/controlState/messages/ControlState'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.send.PeakReply:
    action: send
    channel:
      $ref: '#/channels/peakReply'
    messages:
    - $ref: '#/channels/peakReply/messages/PeakReply'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  policy_manager.send.PerfOutcome:
    action: send
    channel:
      $ref: '#/channels/perfOutcome'
    messages:
    - $ref: '#/channels/perfOutcome/messages/PerfOutcome'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  policy_manager.send.PerfEffect:
    action: send
    channel:
      $ref: '#/channels/perfEffect'
    messages:
    - $ref: '#/channels/perfEffect/messages/PerfEffect'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  policy_manager.send.ScalingAction:
    action: send
    channel:
      $ref: '#/channels/scalingAction'
    messages:
    - $ref: '#/channels/scalingAction/messages/ScalingAction'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
        messageExpiryInterval: 600
  policy_manager.send.SignedAction:
    action: send
    channel:
      $ref: '#/channels/signedAction'
    messages:
    - $ref: '#/channels/signedAction/messages/SignedAction'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
        messageExpiryInterval: 600
  policy_manager.send.NodeLoans:
    action: send
    channel:
      $ref: '#/channels/nodeLoans'
    messages:
    - $ref: '#/channels/nodeLoans/messages/NodeLoans'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.send.WorkloadDemand:
    action: send
    channel:
      $ref: '#/channels/workloadDemand'
    messages:
    - $ref: '#/channels/workloadDemand/messages/WorkloadDemand'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.send.Recommendation:
    action: send
    channel:
      $ref: '#/channels/recommendation'
    messages:
    - $ref: '#/channels/recommendation/messages/Recommendation'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.send.NodeMoments:
    action: send
    channel:
      $ref: '#/channels/nodeMoments'
    messages:
    - $ref: '#/channels/nodeMoments/messages/NodeMoments'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.send.PermitRequest:
    action: send
    channel:
      $ref: '#/channels/permitRequest'
    messages:
    - $ref: '#/channels/permitRequest/messages/PermitRequest'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  policy_manager.send.ComponentStatus:
    action: send
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.send.ScalingControl:
    action: send
    channel:
      $ref: '#/channels/scalingControl'
    messages:
    - $ref: '#/channels/scalingControl/messages/ScalingControl'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.send.VehicleMode:
    action: send
    channel:
      $ref: '#/channels/vehicleMode'
    messages:
    - $ref: '#/channels/vehicleMode/messages/VehicleMode'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.send.ControlState:
    action: send
    channel:
      $ref: '#/channels/controlState'
    messages:
    - $ref: '#/channels/controlState/messages/ControlState'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  policy_manager.send.Notice:
    action: send
    channel:
      $ref: '#/channels/notice'
    messages:
    - $ref: '#/channels/notice/messages/Notice'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  policy_manager.send.DeadLetter:
    action: send
    channel:
      $ref: '#/channels/deadLetter'
    messages:
    - $ref: '#/channels/deadLetter/messages/DeadLetter'
    tags:
    - name: policy_manager
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  action_controller.receive.ScalingAction:
    action: receive
    channel:
      $ref: '#/channels/scalingAction'
    messages:
    - $ref: '#/channels/scalingAction/messages/ScalingAction'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
        messageExpiryInterval: 600
  action_controller.receive.SignedAction:
    action: receive
    channel:
      $ref: '#/channels/signedAction'
    messages:
    - $ref: '#/channels/signedAction/messages/SignedAction'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
        messageExpiryInterval: 600
  action_controller.receive.ValidateReply:
    action: receive
    channel:
      $ref: '#/channels/validateReply'
    messages:
    - $ref: '#/channels/validateReply/messages/ValidateReply'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  action_controller.receive.DesiredReply:
    action: receive
    channel:
      $ref: '#/channels/desiredReply'
    messages:
    - $ref: '#/channels/desiredReply/messages/DesiredReply'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  action_controller.receive.ActualReply:
    action: receive
    channel:
      $ref: '#/channels/actualReply'
    messages:
    - $ref: '#/channels/actualReply/messages/ActualReply'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  action_controller.receive.Reconcile:
    action: receive
    channel:
      $ref: '#/channels/reconcile'
    messages:
    - $ref: '#/channels/reconcile/messages/Reconcile'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  action_controller.receive.NodeCapacity:
    action: receive
    channel:
      $ref: '#/channels/nodeCapacity'
    messages:
    - $ref: '#/channels/nodeCapacity/messages/NodeCapacity'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  action_controller.receive.UpdateReply:
    action: receive
    channel:
      $ref: '#/channels/updateReply'
    messages:
    - $ref: '#/channels/updateReply/messages/UpdateReply'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  action_controller.receive.NodeSnapshot:
    action: receive
    channel:
      $ref: '#/channels/nodeSnapshot'
    messages:
    - $ref: '#/channels/nodeSnapshot/messages/NodeSnapshot'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  action_controller.receive.NodeInfo:
    action: receive
    channel:
      $ref: '#/channels/nodeInfo'
    messages:
    - $ref: '#/channels/nodeInfo/messages/NodeInfo'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  action_controller.receive.ComponentStatus:
    action: receive
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  action_controller.send.ScalingStatus:
    action: send
    channel:
      $ref: '#/channels/scalingStatus'
    messages:
    - $ref: '#/channels/scalingStatus/messages/ScalingStatus'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  action_controller.send.ValidateRequest:
    action: send
    channel:
      $ref: '#/channels/validateRequest'
    messages:
    - $ref: '#/channels/validateRequest/messages/ValidateRequest'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/validateReply'
      messages:
      - $ref: '#/channels/validateReply/messages/ValidateReply'
  action_controller.send.DesiredRequest:
    action: send
    channel:
      $ref: '#/channels/desiredRequest'
    messages:
    - $ref: '#/channels/desiredRequest/messages/DesiredRequest'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/desiredReply'
      messages:
      - $ref: '#/channels/desiredReply/messages/DesiredReply'
  action_controller.send.ActualReport:
    action: send
    channel:
      $ref: '#/channels/actualReport'
    messages:
    - $ref: '#/channels/actualReport/messages/ActualReport'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/actualReply'
      messages:
      - $ref: '#/channels/actualReply/messages/ActualReply'
  action_controller.send.UpdateRequest:
    action: send
    channel:
      $ref: '#/channels/updateRequest'
    messages:
    - $ref: '#/channels/updateRequest/messages/UpdateRequest'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/updateReply'
      messages:
      - $ref: '#/channels/updateReply/messages/UpdateReply'
  action_controller.send.ComponentStatus:
    action: send
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  action_controller.send.DeadLetter:
    action: send
    channel:
      $ref: '#/channels/deadLetter'
    messages:
    - $ref: '#/channels/deadLetter/messages/DeadLetter'
    tags:
    - name: action_controller
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  resource_manager.receive.WorkloadDemand:
    action: receive
    channel:
      $ref: '#/channels/workloadDemand'
    messages:
    - $ref: '#/channels/workloadDemand/messages/WorkloadDemand'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  resource_manager.receive.ValidateRequest:
    action: receive
    channel:
      $ref: '#/channels/validateRequest'
    messages:
    - $ref: '#/channels/validateRequest/messages/ValidateRequest'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/validateReply'
      messages:
      - $ref: '#/channels/validateReply/messages/ValidateReply'
  resource_manager.receive.DesiredRequest:
    action: receive
    channel:
      $ref: '#/channels/desiredRequest'
    messages:
    - $ref: '#/channels/desiredRequest/messages/DesiredRequest'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/desiredReply'
      messages:
      - $ref: '#/channels/desiredReply/messages/DesiredReply'
  resource_manager.receive.ActualReport:
    action: receive
    channel:
      $ref: '#/channels/actualReport'
    messages:
    - $ref: '#/channels/actualReport/messages/ActualReport'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/actualReply'
      messages:
      - $ref: '#/channels/actualReply/messages/ActualReply'
  resource_manager.receive.ResourceState:
    action: receive
    channel:
      $ref: '#/channels/resourceState'
    messages:
    - $ref: '#/channels/resourceState/messages/ResourceState'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  resource_manager.receive.PermitRequest:
    action: receive
    channel:
      $ref: '#/channels/permitRequest'
    messages:
    - $ref: '#/channels/permitRequest/messages/PermitRequest'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  resource_manager.receive.NodeLimits:
    action: receive
    channel:
      $ref: '#/channels/nodeLimits'
    messages:
    - $ref: '#/channels/nodeLimits/messages/NodeLimits'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  resource_manager.receive.StatusReply:
    action: receive
    channel:
      $ref: '#/channels/statusReply'
    messages:
    - $ref: '#/channels/statusReply/messages/StatusReply'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  resource_manager.receive.NodeSnapshot:
    action: receive
    channel:
      $ref: '#/channels/nodeSnapshot'
    messages:
    - $ref: '#/channels/nodeSnapshot/messages/NodeSnapshot'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  resource_manager.receive.NodeInfo:
    action: receive
    channel:
      $ref: '#/channels/nodeInfo'
    messages:
    - $ref: '#/channels/nodeInfo/messages/NodeInfo'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  resource_manager.receive.ComponentStatus:
    action: receive
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  resource_manager.receive.ControlState:
    action: receive
    channel:
      $ref: '#/channels/controlState'
    messages:
    - $ref: '#/channels/controlState/messages/ControlState'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  resource_manager.send.ValidateReply:
    action: send
    channel:
      $ref: '#/channels/validateReply'
    messages:
    - $ref: '#/channels/validateReply/messages/ValidateReply'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  resource_manager.send.DesiredReply:
    action: send
    channel:
      $ref: '#/channels/desiredReply'
    messages:
    - $ref: '#/channels/desiredReply/messages/DesiredReply'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  resource_manager.send.ActualReply:
    action: send
    channel:
      $ref: '#/channels/actualReply'
    messages:
    - $ref: '#/channels/actualReply/messages/ActualReply'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  resource_manager.send.Reconcile:
    action: send
    channel:
      $ref: '#/channels/reconcile'
    messages:
    - $ref: '#/channels/reconcile/messages/Reconcile'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  resource_manager.send.ResourceState:
    action: send
    channel:
      $ref: '#/channels/resourceState'
    messages:
    - $ref: '#/channels/resourceState/messages/ResourceState'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  resource_manager.send.NodeCapacity:
    action: send
    channel:
      $ref: '#/channels/nodeCapacity'
    messages:
    - $ref: '#/channels/nodeCapacity/messages/NodeCapacity'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  resource_manager.send.Permit:
    action: send
    channel:
      $ref: '#/channels/permit'
    messages:
    - $ref: '#/channels/permit/messages/Permit'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  resource_manager.send.StatusRequest:
    action: send
    channel:
      $ref: '#/channels/statusRequest'
    messages:
    - $ref: '#/channels/statusRequest/messages/StatusRequest'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/statusReply'
      messages:
      - $ref: '#/channels/statusReply/messages/StatusReply'
  resource_manager.send.ComponentStatus:
    action: send
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  resource_manager.send.Notice:
    action: send
    channel:
      $ref: '#/channels/notice'
    messages:
    - $ref: '#/channels/notice/messages/Notice'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  resource_manager.send.DeadLetter:
    action: send
    channel:
      $ref: '#/channels/deadLetter'
    messages:
    - $ref: '#/channels/deadLetter/messages/DeadLetter'
    tags:
    - name: resource_manager
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  node_agent.receive.Permit:
    action: receive
    channel:
      $ref: '#/channels/permit'
    messages:
    - $ref: '#/channels/permit/messages/Permit'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  node_agent.receive.UpdateRequest:
    action: receive
    channel:
      $ref: '#/channels/updateRequest'
    messages:
    - $ref: '#/channels/updateRequest/messages/UpdateRequest'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/updateReply'
      messages:
      - $ref: '#/channels/updateReply/messages/UpdateReply'
  node_agent.receive.StatusRequest:
    action: receive
    channel:
      $ref: '#/channels/statusRequest'
    messages:
    - $ref: '#/channels/statusRequest/messages/StatusRequest'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/statusReply'
      messages:
      - $ref: '#/channels/statusReply/messages/StatusReply'
  node_agent.receive.ComponentStatus:
    action: receive
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  node_agent.send.NodeMetrics:
    action: send
    channel:
      $ref: '#/channels/nodeMetrics'
    messages:
    - $ref: '#/channels/nodeMetrics/messages/NodeMetrics'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  node_agent.send.ContainerMetrics:
    action: send
    channel:
      $ref: '#/channels/containerMetrics'
    messages:
    - $ref: '#/channels/containerMetrics/messages/ContainerMetrics'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  node_agent.send.PermitStatus:
    action: send
    channel:
      $ref: '#/channels/permitStatus'
    messages:
    - $ref: '#/channels/permitStatus/messages/PermitStatus'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  node_agent.send.NodeLimits:
    action: send
    channel:
      $ref: '#/channels/nodeLimits'
    messages:
    - $ref: '#/channels/nodeLimits/messages/NodeLimits'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  node_agent.send.InstantChange:
    action: send
    channel:
      $ref: '#/channels/instantChange'
    messages:
    - $ref: '#/channels/instantChange/messages/InstantChange'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  node_agent.send.UpdateReply:
    action: send
    channel:
      $ref: '#/channels/updateReply'
    messages:
    - $ref: '#/channels/updateReply/messages/UpdateReply'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  node_agent.send.StatusReply:
    action: send
    channel:
      $ref: '#/channels/statusReply'
    messages:
    - $ref: '#/channels/statusReply/messages/StatusReply'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  node_agent.send.NodeSnapshot:
    action: send
    channel:
      $ref: '#/channels/nodeSnapshot'
    messages:
    - $ref: '#/channels/nodeSnapshot/messages/NodeSnapshot'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  node_agent.send.NodeInfo:
    action: send
    channel:
      $ref: '#/channels/nodeInfo'
    messages:
    - $ref: '#/channels/nodeInfo/messages/NodeInfo'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  node_agent.send.NodeEvents:
    action: send
    channel:
      $ref: '#/channels/nodeEvents'
    messages:
    - $ref: '#/channels/nodeEvents/messages/NodeEvents'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  node_agent.send.SourceSecrets:
    action: send
    channel:
      $ref: '#/channels/sourceSecrets'
    messages:
    - $ref: '#/channels/sourceSecrets/messages/SourceSecrets'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  node_agent.send.ComponentStatus:
    action: send
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  node_agent.send.DeadLetter:
    action: send
    channel:
      $ref: '#/channels/deadLetter'
    messages:
    - $ref: '#/channels/deadLetter/messages/DeadLetter'
    tags:
    - name: node_agent
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  metrics_adapter.receive.ContainerMetrics:
    action: receive
    channel:
      $ref: '#/channels/containerMetrics'
    messages:
    - $ref: '#/channels/containerMetrics/messages/ContainerMetrics'
    tags:
    - name: metrics_adapter
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  metrics_adapter.receive.NodeSnapshot:
    action: receive
    channel:
      $ref: '#/channels/nodeSnapshot'
    messages:
    - $ref: '#/channels/nodeSnapshot/messages/NodeSnapshot'
    tags:
    - name: metrics_adapter
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  metrics_adapter.receive.SourceSecrets:
    action: receive
    channel:
      $ref: '#/channels/sourceSecrets'
    messages:
    - $ref: '#/channels/sourceSecrets/messages/SourceSecrets'
    tags:
    - name: metrics_adapter
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  metrics_adapter.receive.ComponentStatus:
    action: receive
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: metrics_adapter
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  metrics_adapter.send.AppMetrics:
    action: send
    channel:
      $ref: '#/channels/appMetrics'
    messages:
    - $ref: '#/channels/appMetrics/messages/AppMetrics'
    tags:
    - name: metrics_adapter
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  metrics_adapter.send.NodeSources:
    action: send
    channel:
      $ref: '#/channels/nodeSources'
    messages:
    - $ref: '#/channels/nodeSources/messages/NodeSources'
    tags:
    - name: metrics_adapter
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  metrics_adapter.send.ComponentStatus:
    action: send
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: metrics_adapter
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  metrics_adapter.send.DeadLetter:
    action: send
    channel:
      $ref: '#/channels/deadLetter'
    messages:
    - $ref: '#/channels/deadLetter/messages/DeadLetter'
    tags:
    - name: metrics_adapter
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  debug_tap.receive.ComponentStatus:
    action: receive
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: debug_tap
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  debug_tap.send.ComponentStatus:
    action: send
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: debug_tap
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  debug_tap.send.DeadLetter:
    action: send
    channel:
      $ref: '#/channels/deadLetter'
    messages:
    - $ref: '#/channels/deadLetter/messages/DeadLetter'
    tags:
    - name: debug_tap
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  dashboard.receive.ComponentStatus:
    action: receive
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: dashboard
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  dashboard.send.ScalingAction:
    action: send
    channel:
      $ref: '#/channels/scalingAction'
    messages:
    - $ref: '#/channels/scalingAction/messages/ScalingAction'
    tags:
    - name: dashboard
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
        messageExpiryInterval: 600
  dashboard.send.SignedAction:
    action: send
    channel:
      $ref: '#/channels/signedAction'
    messages:
    - $ref: '#/channels/signedAction/messages/SignedAction'
    tags:
    - name: dashboard
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
        messageExpiryInterval: 600
  dashboard.send.ComponentStatus:
    action: send
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: dashboard
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  dashboard.send.DeadLetter:
    action: send
    channel:
      $ref: '#/channels/deadLetter'
    messages:
    - $ref: '#/channels/deadLetter/messages/DeadLetter'
    tags:
    - name: dashboard
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  cli.receive.PerfEffect:
    action: receive
    channel:
      $ref: '#/channels/perfEffect'
    messages:
    - $ref: '#/channels/perfEffect/messages/PerfEffect'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  cli.receive.PerfState:
    action: receive
    channel:
      $ref: '#/channels/perfState'
    messages:
    - $ref: '#/channels/perfState/messages/PerfState'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.WorkloadHealth:
    action: receive
    channel:
      $ref: '#/channels/workloadHealth'
    messages:
    - $ref: '#/channels/workloadHealth/messages/WorkloadHealth'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.ScalingStatus:
    action: receive
    channel:
      $ref: '#/channels/scalingStatus'
    messages:
    - $ref: '#/channels/scalingStatus/messages/ScalingStatus'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  cli.receive.NodeLoans:
    action: receive
    channel:
      $ref: '#/channels/nodeLoans'
    messages:
    - $ref: '#/channels/nodeLoans/messages/NodeLoans'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.WorkloadDemand:
    action: receive
    channel:
      $ref: '#/channels/workloadDemand'
    messages:
    - $ref: '#/channels/workloadDemand/messages/WorkloadDemand'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.Recommendation:
    action: receive
    channel:
      $ref: '#/channels/recommendation'
    messages:
    - $ref: '#/channels/recommendation/messages/Recommendation'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.NodeMoments:
    action: receive
    channel:
      $ref: '#/channels/nodeMoments'
    messages:
    - $ref: '#/channels/nodeMoments/messages/NodeMoments'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.ValidateReply:
    action: receive
    channel:
      $ref: '#/channels/validateReply'
    messages:
    - $ref: '#/channels/validateReply/messages/ValidateReply'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  cli.receive.ResourceState:
    action: receive
    channel:
      $ref: '#/channels/resourceState'
    messages:
    - $ref: '#/channels/resourceState/messages/ResourceState'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.NodeCapacity:
    action: receive
    channel:
      $ref: '#/channels/nodeCapacity'
    messages:
    - $ref: '#/channels/nodeCapacity/messages/NodeCapacity'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.PermitStatus:
    action: receive
    channel:
      $ref: '#/channels/permitStatus'
    messages:
    - $ref: '#/channels/permitStatus/messages/PermitStatus'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.NodeLimits:
    action: receive
    channel:
      $ref: '#/channels/nodeLimits'
    messages:
    - $ref: '#/channels/nodeLimits/messages/NodeLimits'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.InstantChange:
    action: receive
    channel:
      $ref: '#/channels/instantChange'
    messages:
    - $ref: '#/channels/instantChange/messages/InstantChange'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  cli.receive.StatusReply:
    action: receive
    channel:
      $ref: '#/channels/statusReply'
    messages:
    - $ref: '#/channels/statusReply/messages/StatusReply'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  cli.receive.NodeInfo:
    action: receive
    channel:
      $ref: '#/channels/nodeInfo'
    messages:
    - $ref: '#/channels/nodeInfo/messages/NodeInfo'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.NodeEvents:
    action: receive
    channel:
      $ref: '#/channels/nodeEvents'
    messages:
    - $ref: '#/channels/nodeEvents/messages/NodeEvents'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.NodeSources:
    action: receive
    channel:
      $ref: '#/channels/nodeSources'
    messages:
    - $ref: '#/channels/nodeSources/messages/NodeSources'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.ComponentStatus:
    action: receive
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.ControlState:
    action: receive
    channel:
      $ref: '#/channels/controlState'
    messages:
    - $ref: '#/channels/controlState/messages/ControlState'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.receive.Notice:
    action: receive
    channel:
      $ref: '#/channels/notice'
    messages:
    - $ref: '#/channels/notice/messages/Notice'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  cli.receive.DeadLetter:
    action: receive
    channel:
      $ref: '#/channels/deadLetter'
    messages:
    - $ref: '#/channels/deadLetter/messages/DeadLetter'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  cli.send.ScalingAction:
    action: send
    channel:
      $ref: '#/channels/scalingAction'
    messages:
    - $ref: '#/channels/scalingAction/messages/ScalingAction'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
        messageExpiryInterval: 600
  cli.send.SignedAction:
    action: send
    channel:
      $ref: '#/channels/signedAction'
    messages:
    - $ref: '#/channels/signedAction/messages/SignedAction'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
        messageExpiryInterval: 600
  cli.send.StatusRequest:
    action: send
    channel:
      $ref: '#/channels/statusRequest'
    messages:
    - $ref: '#/channels/statusRequest/messages/StatusRequest'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/statusReply'
      messages:
      - $ref: '#/channels/statusReply/messages/StatusReply'
  cli.send.ScalingControl:
    action: send
    channel:
      $ref: '#/channels/scalingControl'
    messages:
    - $ref: '#/channels/scalingControl/messages/ScalingControl'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  cli.send.VehicleMode:
    action: send
    channel:
      $ref: '#/channels/vehicleMode'
    messages:
    - $ref: '#/channels/vehicleMode/messages/VehicleMode'
    tags:
    - name: cli
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  application.receive.PeakReply:
    action: receive
    channel:
      $ref: '#/channels/peakReply'
    messages:
    - $ref: '#/channels/peakReply/messages/PeakReply'
    tags:
    - name: application
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  application.send.AppMetrics:
    action: send
    channel:
      $ref: '#/channels/appMetrics'
    messages:
    - $ref: '#/channels/appMetrics/messages/AppMetrics'
    tags:
    - name: application
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  application.send.AppValue:
    action: send
    channel:
      $ref: '#/channels/appValue'
    messages:
    - $ref: '#/channels/appValue/messages/AppValue'
    tags:
    - name: application
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  application.send.PeakAnnouncement:
    action: send
    channel:
      $ref: '#/channels/peakAnnouncement'
    messages:
    - $ref: '#/channels/peakAnnouncement/messages/PeakAnnouncement'
    tags:
    - name: application
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/peakReply'
      messages:
      - $ref: '#/channels/peakReply/messages/PeakReply'
  anyone.receive.PeakReply:
    action: receive
    channel:
      $ref: '#/channels/peakReply'
    messages:
    - $ref: '#/channels/peakReply/messages/PeakReply'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  anyone.receive.PerfEffect:
    action: receive
    channel:
      $ref: '#/channels/perfEffect'
    messages:
    - $ref: '#/channels/perfEffect/messages/PerfEffect'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  anyone.receive.PerfState:
    action: receive
    channel:
      $ref: '#/channels/perfState'
    messages:
    - $ref: '#/channels/perfState/messages/PerfState'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.WorkloadHealth:
    action: receive
    channel:
      $ref: '#/channels/workloadHealth'
    messages:
    - $ref: '#/channels/workloadHealth/messages/WorkloadHealth'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.ScalingStatus:
    action: receive
    channel:
      $ref: '#/channels/scalingStatus'
    messages:
    - $ref: '#/channels/scalingStatus/messages/ScalingStatus'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  anyone.receive.NodeLoans:
    action: receive
    channel:
      $ref: '#/channels/nodeLoans'
    messages:
    - $ref: '#/channels/nodeLoans/messages/NodeLoans'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.WorkloadDemand:
    action: receive
    channel:
      $ref: '#/channels/workloadDemand'
    messages:
    - $ref: '#/channels/workloadDemand/messages/WorkloadDemand'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.Recommendation:
    action: receive
    channel:
      $ref: '#/channels/recommendation'
    messages:
    - $ref: '#/channels/recommendation/messages/Recommendation'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.NodeMoments:
    action: receive
    channel:
      $ref: '#/channels/nodeMoments'
    messages:
    - $ref: '#/channels/nodeMoments/messages/NodeMoments'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.ResourceState:
    action: receive
    channel:
      $ref: '#/channels/resourceState'
    messages:
    - $ref: '#/channels/resourceState/messages/ResourceState'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.NodeCapacity:
    action: receive
    channel:
      $ref: '#/channels/nodeCapacity'
    messages:
    - $ref: '#/channels/nodeCapacity/messages/NodeCapacity'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.PermitStatus:
    action: receive
    channel:
      $ref: '#/channels/permitStatus'
    messages:
    - $ref: '#/channels/permitStatus/messages/PermitStatus'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.NodeLimits:
    action: receive
    channel:
      $ref: '#/channels/nodeLimits'
    messages:
    - $ref: '#/channels/nodeLimits/messages/NodeLimits'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.InstantChange:
    action: receive
    channel:
      $ref: '#/channels/instantChange'
    messages:
    - $ref: '#/channels/instantChange/messages/InstantChange'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  anyone.receive.UpdateReply:
    action: receive
    channel:
      $ref: '#/channels/updateReply'
    messages:
    - $ref: '#/channels/updateReply/messages/UpdateReply'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  anyone.receive.StatusReply:
    action: receive
    channel:
      $ref: '#/channels/statusReply'
    messages:
    - $ref: '#/channels/statusReply/messages/StatusReply'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  anyone.receive.NodeInfo:
    action: receive
    channel:
      $ref: '#/channels/nodeInfo'
    messages:
    - $ref: '#/channels/nodeInfo/messages/NodeInfo'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.NodeEvents:
    action: receive
    channel:
      $ref: '#/channels/nodeEvents'
    messages:
    - $ref: '#/channels/nodeEvents/messages/NodeEvents'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.NodeSources:
    action: receive
    channel:
      $ref: '#/channels/nodeSources'
    messages:
    - $ref: '#/channels/nodeSources/messages/NodeSources'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.ComponentStatus:
    action: receive
    channel:
      $ref: '#/channels/componentStatus'
    messages:
    - $ref: '#/channels/componentStatus/messages/ComponentStatus'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.ControlState:
    action: receive
    channel:
      $ref: '#/channels/controlState'
    messages:
    - $ref: '#/channels/controlState/messages/ControlState'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: true
        bindingVersion: 0.2.0
  anyone.receive.Notice:
    action: receive
    channel:
      $ref: '#/channels/notice'
    messages:
    - $ref: '#/channels/notice/messages/Notice'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
  anyone.receive.DeadLetter:
    action: receive
    channel:
      $ref: '#/channels/deadLetter'
    messages:
    - $ref: '#/channels/deadLetter/messages/DeadLetter'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 0
        retain: false
        bindingVersion: 0.2.0
  anyone.send.ScalingAction:
    action: send
    channel:
      $ref: '#/channels/scalingAction'
    messages:
    - $ref: '#/channels/scalingAction/messages/ScalingAction'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
        messageExpiryInterval: 600
  anyone.send.UpdateRequest:
    action: send
    channel:
      $ref: '#/channels/updateRequest'
    messages:
    - $ref: '#/channels/updateRequest/messages/UpdateRequest'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/updateReply'
      messages:
      - $ref: '#/channels/updateReply/messages/UpdateReply'
  anyone.send.StatusRequest:
    action: send
    channel:
      $ref: '#/channels/statusRequest'
    messages:
    - $ref: '#/channels/statusRequest/messages/StatusRequest'
    tags:
    - name: anyone
    bindings:
      mqtt:
        qos: 1
        retain: false
        bindingVersion: 0.2.0
    reply:
      channel:
        $ref: '#/channels/statusReply'
      messages:
      - $ref: '#/channels/statusReply/messages/StatusReply'
components:
  parameters:
    node:
      description: The node's name, as configured for its agent. Letters, digits, '.', '_' and '-', at most 128.
      examples:
      - hpc-1
    workload:
      description: The container's name, or its full id. Letters, digits, '.', '_' and '-', at most 128.
      examples:
      - navigation
    metric:
      description: latency_ms, throughput, fps, or any other name. Letters, digits, '.', '_' and '-', at most 128.
      examples:
      - latency_ms
    component:
      description: The kind of component. Letters, digits, '.', '_' and '-', at most 128.
      examples:
      - node_agent
    instance:
      description: The node's name for an agent, else main. Letters, digits, '.', '_' and '-', at most 128.
      examples:
      - main
  messages:
    NodeMetrics:
      name: NodeMetrics
      summary: The resource use of a whole node.
      payload:
        $ref: '#/components/schemas/NodeMetrics'
      examples:
      - summary: metrics/hpc-1/node
        payload:
          v: 1
          id: msg-1
          ts: 1780000000001
          source: node_agent/hpc-1
          node: hpc-1
          cpu_usage: 37.5
          cpu_count: 8
          used_memory: 6442450944
          total_memory: 17179869184
          rx_bytes: 81920
          tx_bytes: 40960
          read_bytes: 1048576
          write_bytes: 524288
      x-messagepack-hex: 8da17601a26964a56d73672d31a27473cf0000019e70448801a6736f75726365b06e6f64655f6167656e742f6870632d31a46e6f6465a56870632d31a96370755f7573616765cb4042c00000000000a96370755f636f756e7408ab757365645f6d656d6f7279cf0000000180000000ac746f74616c5f6d656d6f7279cf0000000400000000a872785f6279746573ce00014000a874785f6279746573cda000aa726561645f6279746573ce00100000ab77726974655f6279746573ce00080000
    ContainerMetrics:
      name: ContainerMetrics
      summary: The use of all containers of a node, once each period. Containers near a limit are also sent in between.
      payload:
        $ref: '#/components/schemas/ContainerMetrics'
      examples:
      - summary: metrics/hpc-1/containers
        payload:
          v: 1
          id: msg-2
          ts: 1780000000002
          source: node_agent/hpc-1
          node: hpc-1
          containers:
          - cpu_throttled_percent: 70.0
            cpu_throttled_ms: 560.0
            cpu_pressure_percent: 41.5
            memory_pressure_percent: 0.0
            memory_limit_hits: 0
            oom_kills: 0
            workload_id: navigation
            runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c
            usage:
              cpu: 990
              memory: 610
            limits:
              cpu_limit: 1000
              memory_limit: 1024
      x-messagepack-hex: 86a17601a26964a56d73672d32a27473cf0000019e70448802a6736f75726365b06e6f64655f6167656e742f6870632d31a46e6f6465a56870632d31aa636f6e7461696e657273918ab56370755f7468726f74746c65645f70657263656e74cb4051800000000000b06370755f7468726f74746c65645f6d73cb4081800000000000b46370755f70726573737572655f70657263656e74cb4044c00000000000b76d656d6f72795f70726573737572655f70657263656e74cb0000000000000000b16d656d6f72795f6c696d69745f6869747300a96f6f6d5f6b696c6c7300ab776f726b6c6f61645f6964aa6e617669676174696f6eaa72756e74696d655f6964d94034663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163a5757361676582a3637075cd03dea66d656d6f7279cd0262a66c696d69747382a96370755f6c696d6974cd03e8ac6d656d6f72795f6c696d6974cd0400
    AppMetrics:
      name: AppMetrics
      summary: The performance of an application, measured by itself or by an ECU that watches it.
      payload:
        $ref: '#/components/schemas/AppMetrics'
      examples:
      - summary: metrics/hpc-1/app/navigation
        payload:
          v: 1
          id: ''
          node: hpc-1
          workload_id: navigation
          latency_ms: 450.0
          throughput: 18.5
          fps: 24.0
          values:
            queue_length: 12.0
      x-messagepack-hex: 88a17601a26964a0a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6eaa6c6174656e63795f6d73cb407c200000000000aa7468726f756768707574cb4032800000000000a3667073cb4038000000000000a676616c75657381ac71756575655f6c656e677468cb4028000000000000
      description: An array of such maps is accepted. An unusable field is dropped, and the others are read. Pullpiri's
        stress metric is accepted too. Its `latency` is in ms. Its `cpu_loads` become numbers in `values`.
    AppValue:
      name: AppValue
      summary: One measurement of an application. The payload may be the bare number, as text.
      payload:
        $ref: '#/components/schemas/AppValue'
      examples:
      - summary: metrics/hpc-1/app/navigation/queue_length
        payload:
          v: 1
          id: ''
          node: hpc-1
          workload_id: navigation
          metric: queue_length
          value: 12.0
      x-messagepack-hex: 86a17601a26964a0a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea66d6574726963ac71756575655f6c656e677468a576616c7565cb4028000000000000
    PeakAnnouncement:
      name: PeakAnnouncement
      summary: What an application will use from now on, in total. It needs `cpu`, `memory` or both.
      payload:
        $ref: '#/components/schemas/PeakAnnouncement'
      examples:
      - summary: metrics/hpc-1/peak/navigation
        payload:
          v: 1
          id: route-17
          node: hpc-1
          workload_id: navigation
          cpu: 1500
          memory: 1200
          for_s: 10.0
      x-messagepack-hex: 87a17601a26964a8726f7574652d3137a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea3637075cd05dca66d656d6f7279cd04b0a5666f725f73cb4024000000000000
      description: It replaces the workload's earlier announcement. Repeat it until its answer comes. An unknown field
        is refused.
    PeakReply:
      name: PeakReply
      summary: The answer to an announcement. It comes when the limits are in force, or when no more can be had.
      payload:
        $ref: '#/components/schemas/PeakReply'
      examples:
      - summary: metrics/hpc-1/peak/navigation/reply
        payload:
          v: 1
          id: msg-3
          ts: 1780000000003
          source: policy_manager/main
          node: hpc-1
          workload_id: navigation
          in_reply_to: route-17
          granted: true
          message: ''
          limits:
            cpu_limit: 2062
            memory_limit: 1651
      x-messagepack-hex: 8aa17601a26964a56d73672d33a27473cf0000019e70448803a6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6eab696e5f7265706c795f746fa8726f7574652d3137a76772616e746564c3a76d657373616765a0a66c696d69747382a96370755f6c696d6974cd080eac6d656d6f72795f6c696d6974cd0673
    PerfDegraded:
      name: PerfDegraded
      summary: A workload performs worse than its thresholds allow.
      payload:
        $ref: '#/components/schemas/PerfDegraded'
      examples:
      - summary: perf/degraded
        payload:
          v: 1
          id: msg-4
          ts: 1780000000004
          source: monitoring_server/main
          event_id: e-7f3a
          episode_id: ep-51c0
          node: hpc-1
          workload_id: navigation
          indicators:
          - metric: latency_ms
            value: 450.0
            threshold: 300.0
          usage:
            cpu: 990
            memory: 610
          limits:
            cpu_limit: 1000
            memory_limit: 1024
          strain:
            cpu_throttled_percent: 70.0
            cpu_throttled_ms: 560.0
          status: DEGRADED
      x-messagepack-hex: 8da17601a26964a56d73672d34a27473cf0000019e70448804a6736f75726365b66d6f6e69746f72696e675f7365727665722f6d61696ea86576656e745f6964a6652d37663361aa657069736f64655f6964a765702d35316330a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6eaa696e64696361746f72739183a66d6574726963aa6c6174656e63795f6d73a576616c7565cb407c200000000000a97468726573686f6c64cb4072c00000000000a5757361676582a3637075cd03dea66d656d6f7279cd0262a66c696d69747382a96370755f6c696d6974cd03e8ac6d656d6f72795f6c696d6974cd0400a673747261696e82b56370755f7468726f74746c65645f70657263656e74cb4051800000000000b06370755f7468726f74746c65645f6d73cb4081800000000000a6737461747573a84445475241444544
      correlationId:
        location: $message.payload#/event_id
    PerfRecovered:
      name: PerfRecovered
      summary: A degraded workload performs well again.
      payload:
        $ref: '#/components/schemas/PerfRecovered'
      examples:
      - summary: perf/recovered
        payload:
          v: 1
          id: msg-5
          ts: 1780000000005
          source: monitoring_server/main
          event_id: e-8b11
          episode_id: ep-51c0
          node: hpc-1
          workload_id: navigation
          indicators:
          - metric: latency_ms
            value: 180.0
            threshold: 300.0
          usage:
            cpu: 1210
            memory: 612
          limits:
            cpu_limit: 2000
            memory_limit: 1024
          status: RECOVERED
          lasted_ms: 7400
          relief_ms: 3100
      x-messagepack-hex: 8ea17601a26964a56d73672d35a27473cf0000019e70448805a6736f75726365b66d6f6e69746f72696e675f7365727665722f6d61696ea86576656e745f6964a6652d38623131aa657069736f64655f6964a765702d35316330a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6eaa696e64696361746f72739183a66d6574726963aa6c6174656e63795f6d73a576616c7565cb4066800000000000a97468726573686f6c64cb4072c00000000000a5757361676582a3637075cd04baa66d656d6f7279cd0264a66c696d69747382a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400a6737461747573a95245434f5645524544a96c61737465645f6d73cd1ce8a972656c6965665f6d73cd0c1c
      correlationId:
        location: $message.payload#/event_id
    PerfOutcome:
      name: PerfOutcome
      summary: The outcome of a performance event. Each event has exactly one, which may be repeated.
      payload:
        $ref: '#/components/schemas/PerfOutcome'
      examples:
      - summary: perf/outcome
        payload:
          v: 1
          id: msg-6
          ts: 1780000000006
          source: policy_manager/main
          event_id: e-7f3a
          node: hpc-1
          workload_id: navigation
          action_id: act-e-7f3a
          outcome: COMPLETED
          message: ''
      x-messagepack-hex: 8aa17601a26964a56d73672d36a27473cf0000019e70448806a6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea86576656e745f6964a6652d37663361a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea9616374696f6e5f6964aa6163742d652d37663361a76f7574636f6d65a9434f4d504c45544544a76d657373616765a0
      correlationId:
        location: $message.payload#/action_id
    PerfEffect:
      name: PerfEffect
      summary: Whether a scaling helped. All raises of an episode get the same verdict. A later one replaces it.
      payload:
        $ref: '#/components/schemas/PerfEffect'
      examples:
      - summary: perf/effect
        payload:
          v: 1
          id: msg-7
          ts: 1780000000007
          source: policy_manager/main
          event_id: e-7f3a
          episode_id: ep-51c0
          action_id: act-e-7f3a
          node: hpc-1
          workload_id: navigation
          metric: latency_ms
          before: 450.0
          after: 180.0
          helped: true
          message: latency_ms 450 before, 180 after
      x-messagepack-hex: 8ea17601a26964a56d73672d37a27473cf0000019e70448807a6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea86576656e745f6964a6652d37663361aa657069736f64655f6964a765702d35316330a9616374696f6e5f6964aa6163742d652d37663361a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea66d6574726963aa6c6174656e63795f6d73a66265666f7265cb407c200000000000a56166746572cb4066800000000000a668656c706564c3a76d657373616765d9206c6174656e63795f6d7320343530206265666f72652c20313830206166746572
      correlationId:
        location: $message.payload#/action_id
    PerfState:
      name: PerfState
      summary: An ongoing episode of degradation, retained for later subscribers. It is deleted when the episode ends.
      payload:
        $ref: '#/components/schemas/PerfState'
      examples:
      - summary: perf/state/hpc-1/navigation
        payload:
          v: 1
          id: msg-8
          ts: 1780000000008
          source: monitoring_server/main
          node: hpc-1
          workload_id: navigation
          episode_id: ep-51c0
          since: 1780000000000
          indicators:
          - metric: latency_ms
            value: 450.0
            threshold: 300.0
          message: latency_ms 450, threshold 300
      x-messagepack-hex: 8aa17601a26964a56d73672d38a27473cf0000019e70448808a6736f75726365b66d6f6e69746f72696e675f7365727665722f6d61696ea46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6eaa657069736f64655f6964a765702d35316330a573696e6365cf0000019e70448800aa696e64696361746f72739183a66d6574726963aa6c6174656e63795f6d73a576616c7565cb407c200000000000a97468726573686f6c64cb4072c00000000000a76d657373616765bd6c6174656e63795f6d73203435302c207468726573686f6c6420333030
    WorkloadHealth:
      name: WorkloadHealth
      summary: How a workload is watched, and its OOM kills. A workload that is unwatched and well has no such message.
      payload:
        $ref: '#/components/schemas/WorkloadHealth'
      examples:
      - summary: perf/health/hpc-1/navigation
        payload:
          v: 1
          id: msg-32
          ts: 1780000000032
          source: monitoring_server/main
          node: hpc-1
          workload_id: navigation
          watched:
          - metric: latency_ms
            threshold: 300.0
            below: false
            fresh: true
            interval_s: 1.0
            reaction_s: 3.0
          oom_kills: 0
      x-messagepack-hex: 88a17601a26964a66d73672d3332a27473cf0000019e70448820a6736f75726365b66d6f6e69746f72696e675f7365727665722f6d61696ea46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea7776174636865649186a66d6574726963aa6c6174656e63795f6d73a97468726573686f6c64cb4072c00000000000a562656c6f77c2a56672657368c3aa696e74657276616c5f73cb3ff0000000000000aa7265616374696f6e5f73cb4008000000000000a96f6f6d5f6b696c6c7300
    ScalingAction:
      name: ScalingAction
      summary: Change the limits of a running container (ResourceScalingAction).
      payload:
        $ref: '#/components/schemas/ScalingAction'
      examples:
      - summary: scaling/action
        payload:
          v: 1
          id: msg-9
          ts: 1780000000009
          source: policy_manager/main
          action_id: act-e-7f3a
          node: hpc-1
          workload_id: navigation
          current:
            cpu_limit: 1000
            memory_limit: 1024
          target:
            cpu_limit: 2000
          base_generation: 1779000001
          dry_run: false
          on_shortage: reject
          wait_s: 60.0
          keeps_room: false
          cause:
            type: PERF
            event_id: e-7f3a
      x-messagepack-hex: 8fa17601a26964a56d73672d39a27473cf0000019e70448809a6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea9616374696f6e5f6964aa6163742d652d37663361a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea763757272656e7482a96370755f6c696d6974cd03e8ac6d656d6f72795f6c696d6974cd0400a674617267657481a96370755f6c696d6974cd07d0af626173655f67656e65726174696f6ece6a0962c1a76472795f72756ec2ab6f6e5f73686f7274616765a672656a656374a6776169745f73cb404e000000000000aa6b656570735f726f6f6dc2a5636175736582a474797065a450455246a86576656e745f6964a6652d37663361
      description: The sender repeats it until the final status for its `action_id` arrives.
      correlationId:
        location: $message.payload#/action_id
    SignedAction:
      name: SignedAction
      summary: A ScalingAction on a topic with its sender's name. Access rules let only that sender publish there.
      payload:
        $ref: '#/components/schemas/SignedAction'
      examples:
      - summary: scaling/action/cli/alice
        payload:
          v: 1
          id: msg-10
          ts: 1780000000010
          source: policy_manager/main
          action_id: act-e-7f3a
          node: hpc-1
          workload_id: navigation
          target:
            cpu_limit: 2000
          dry_run: false
          on_shortage: reject
          wait_s: 60.0
          keeps_room: false
          cause:
            type: EXTERNAL
          component: cli
          instance: alice
      x-messagepack-hex: 8fa17601a26964a66d73672d3130a27473cf0000019e7044880aa6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea9616374696f6e5f6964aa6163742d652d37663361a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea674617267657481a96370755f6c696d6974cd07d0a76472795f72756ec2ab6f6e5f73686f7274616765a672656a656374a6776169745f73cb404e000000000000aa6b656570735f726f6f6dc2a5636175736581a474797065a845585445524e414ca9636f6d706f6e656e74a3636c69a8696e7374616e6365a5616c696365
      correlationId:
        location: $message.payload#/action_id
    ScalingStatus:
      name: ScalingStatus
      summary: The progress of an action. Only the final status has an `outcome`.
      payload:
        $ref: '#/components/schemas/ScalingStatus'
      examples:
      - summary: scaling/status
        payload:
          v: 1
          id: msg-11
          ts: 1780000000011
          source: action_controller/main
          action_id: act-e-7f3a
          node: hpc-1
          workload_id: navigation
          state: SUCCEEDED
          phase: done
          outcome: COMPLETED
          message: ''
          desired:
            cpu_limit: 2000
            memory_limit: 1024
          actual:
            cpu_limit: 2000
            memory_limit: 1024
          generation: 1779000002
          dry_run: false
          cause:
            type: PERF
            event_id: e-7f3a
          timings_ms:
            accepted: 1.0
            validating: 9.5
            recording: 8.0
            updating: 30.5
            confirming: 7.0
      x-messagepack-hex: de0011a17601a26964a66d73672d3131a27473cf0000019e7044880ba6736f75726365b6616374696f6e5f636f6e74726f6c6c65722f6d61696ea9616374696f6e5f6964aa6163742d652d37663361a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea57374617465a9535543434545444544a57068617365a4646f6e65a76f7574636f6d65a9434f4d504c45544544a76d657373616765a0a76465736972656482a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400a661637475616c82a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400aa67656e65726174696f6ece6a0962c2a76472795f72756ec2a5636175736582a474797065a450455246a86576656e745f6964a6652d37663361aa74696d696e67735f6d7385a86163636570746564cb3ff0000000000000aa76616c69646174696e67cb4023000000000000a97265636f7264696e67cb4020000000000000a87570646174696e67cb403e800000000000aa636f6e6669726d696e67cb401c000000000000
      correlationId:
        location: $message.payload#/action_id
    NodeLoans:
      name: NodeLoans
      summary: The loans on a node. The message is deleted when there are none.
      payload:
        $ref: '#/components/schemas/NodeLoans'
      examples:
      - summary: scaling/loans/hpc-1
        payload:
          v: 1
          id: msg-12
          ts: 1780000000012
          source: policy_manager/main
          node: hpc-1
          loans:
          - lender: media
            borrower: navigation
            lent:
              cpu: 900
              memory: 0
            had:
              cpu: 1500
              memory: 512
            since: 1780000000000
      x-messagepack-hex: 86a17601a26964a66d73672d3132a27473cf0000019e7044880ca6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea46e6f6465a56870632d31a56c6f616e739185a66c656e646572a56d65646961a8626f72726f776572aa6e617669676174696f6ea46c656e7482a3637075cd0384a66d656d6f727900a368616482a3637075cd05dca66d656d6f7279cd0200a573696e6365cf0000019e70448800
    WorkloadDemand:
      name: WorkloadDemand
      summary: What a workload needs, and what it has above its baseline. Without this message it has just its baseline.
      payload:
        $ref: '#/components/schemas/WorkloadDemand'
      examples:
      - summary: scaling/demand/hpc-1/navigation
        payload:
          v: 1
          id: msg-33
          ts: 1780000000033
          source: policy_manager/main
          node: hpc-1
          workload_id: navigation
          priority: 50
          baseline:
            cpu_limit: 1000
          demand:
            cpu_limit: 2000
          given:
            cpu_limit: 2000
          extra:
            cpu: 1000
            memory: 0
          observe: false
          message: ''
      x-messagepack-hex: 8da17601a26964a66d73672d3333a27473cf0000019e70448821a6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea87072696f7269747932a8626173656c696e6581a96370755f6c696d6974cd03e8a664656d616e6481a96370755f6c696d6974cd07d0a5676976656e81a96370755f6c696d6974cd07d0a5657874726182a3637075cd03e8a66d656d6f727900a76f627365727665c2a76d657373616765a0
    Recommendation:
      name: Recommendation
      summary: The limits that carry a container's peaks without a raise, from its use in the present mode.
      payload:
        $ref: '#/components/schemas/Recommendation'
      examples:
      - summary: scaling/recommendation/hpc-1/navigation
        payload:
          v: 1
          id: msg-34
          ts: 1780000000034
          source: policy_manager/main
          node: hpc-1
          workload_id: navigation
          observed_s: 3600
          current:
            cpu_limit: 1000
          recommended:
            cpu_limit: 1500
          message: ''
      x-messagepack-hex: 8aa17601a26964a66d73672d3334a27473cf0000019e70448822a6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6eaa6f627365727665645f73cd0e10a763757272656e7481a96370755f6c696d6974cd03e8ab7265636f6d6d656e64656481a96370755f6c696d6974cd05dca76d657373616765a0
      description: '`piriscale recommend --fixed` prints them. Its advice for a whole node rests on `overall` and on
        the moments. Deleting the topic makes PolicyManager begin anew. It confirms that with a message without recommended
        limits.'
    NodeMoments:
      name: NodeMoments
      summary: The moments at which a node was fullest, in all modes. They show which peaks come together.
      payload:
        $ref: '#/components/schemas/NodeMoments'
      examples:
      - summary: scaling/moments/hpc-1
        payload:
          v: 1
          id: msg-64
          ts: 1780000000064
          source: policy_manager/main
          node: hpc-1
          room:
            cpu: 7200
            memory: 14746
          cpu:
          - at_ms: 1779999000000
            needs:
              navigation: 1400
              media: 200
          memory:
          - at_ms: 1779999000000
            mode: driving
            needs:
              navigation: 900
              media: 120
      x-messagepack-hex: 88a17601a26964a66d73672d3634a27473cf0000019e70448840a6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea46e6f6465a56870632d31a4726f6f6d82a3637075cd1c20a66d656d6f7279cd399aa36370759182a561745f6d73cf0000019e703545c0a56e6565647382aa6e617669676174696f6ecd0578a56d65646961ccc8a66d656d6f72799183a561745f6d73cf0000019e703545c0a46d6f6465a764726976696e67a56e6565647382aa6e617669676174696f6ecd0384a56d6564696178
      description: A workload is removed from them when its image changes, and when its recommendation is reset.
    PermitRequest:
      name: PermitRequest
      summary: The workloads that may be raised instantly. It is repeated, and each repetition renews the permit.
      payload:
        $ref: '#/components/schemas/PermitRequest'
      examples:
      - summary: resources/permit/hpc-1
        payload:
          v: 1
          id: msg-40
          ts: 1780000000040
          source: policy_manager/main
          node: hpc-1
          workloads:
          - workload_id: navigation
            runtime_id: 3f9c1b7e
            most:
              cpu_limit: 2000
              memory_limit: 2048
            least_cpu: 1000
            factor: 2.0
      x-messagepack-hex: 86a17601a26964a66d73672d3430a27473cf0000019e70448828a6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea46e6f6465a56870632d31a9776f726b6c6f6164739185ab776f726b6c6f61645f6964aa6e617669676174696f6eaa72756e74696d655f6964a83366396331623765a46d6f737482a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0800a96c656173745f637075cd03e8a6666163746f72cb4000000000000000
    Permit:
      name: Permit
      summary: The part of a request that ResourceManager grants, and the capacity within which the agent must stay.
      payload:
        $ref: '#/components/schemas/Permit'
      examples:
      - summary: node/hpc-1/permit
        payload:
          v: 1
          id: msg-41
          ts: 1780000000041
          source: resource_manager/main
          node: hpc-1
          boot_id: 1779000000
          generation: 1780000000041
          valid_ms: 60000
          seq: 41
          ceiling:
            cpu: 7000
            memory: 14000
          grantable:
            cpu: 7200
            memory: 14746
          borrowers: {}
          workloads:
          - workload_id: navigation
            runtime_id: 3f9c1b7e
            most:
              cpu_limit: 2000
              memory_limit: 2048
            least_cpu: 1000
            factor: 2.0
      x-messagepack-hex: 8da17601a26964a66d73672d3431a27473cf0000019e70448829a6736f75726365b57265736f757263655f6d616e616765722f6d61696ea46e6f6465a56870632d31a7626f6f745f6964ce6a0962c0aa67656e65726174696f6ecf0000019e70448829a876616c69645f6d73cdea60a373657129a76365696c696e6782a3637075cd1b58a66d656d6f7279cd36b0a96772616e7461626c6582a3637075cd1c20a66d656d6f7279cd399aa9626f72726f7765727380a9776f726b6c6f6164739185ab776f726b6c6f61645f6964aa6e617669676174696f6eaa72756e74696d655f6964a83366396331623765a46d6f737482a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0800a96c656173745f637075cd03e8a6666163746f72cb4000000000000000
    PermitStatus:
      name: PermitStatus
      summary: The part of its permit that an agent applies now. It is sent for each permit, and after each change.
      payload:
        $ref: '#/components/schemas/PermitStatus'
      examples:
      - summary: node/hpc-1/permit/status
        payload:
          v: 1
          id: msg-42
          ts: 1780000000042
          source: node_agent/hpc-1
          node: hpc-1
          boot_id: 1779000000
          generation: 1780000000041
          workloads:
          - workload_id: navigation
            runtime_id: 3f9c1b7e
            most:
              cpu_limit: 2000
              memory_limit: 2048
            least_cpu: 1000
            factor: 2.0
          unwatched: {}
          expired: false
      x-messagepack-hex: 8aa17601a26964a66d73672d3432a27473cf0000019e7044882aa6736f75726365b06e6f64655f6167656e742f6870632d31a46e6f6465a56870632d31a7626f6f745f6964ce6a0962c0aa67656e65726174696f6ecf0000019e70448829a9776f726b6c6f6164739185ab776f726b6c6f61645f6964aa6e617669676174696f6eaa72756e74696d655f6964a83366396331623765a46d6f737482a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0800a96c656173745f637075cd03e8a6666163746f72cb4000000000000000a9756e7761746368656480a765787069726564c2
    NodeLimits:
      name: NodeLimits
      summary: The status of a node's limits. An unlisted one has nothing to give, and is steady or not in the permit.
      payload:
        $ref: '#/components/schemas/NodeLimits'
      examples:
      - summary: node/hpc-1/limits
        payload:
          v: 1
          id: msg-44
          ts: 1780000000044
          source: node_agent/hpc-1
          node: hpc-1
          boot_id: 1779000000
          limits:
          - workload_id: navigation
            runtime_id: 3f9c1b7e
            limit: memory_limit
            condition: RAISED
            rule: MEMORY_PEAK
            in_force: 1024
            lowest_safe: 528
            lowest_for_manual: 528
      x-messagepack-hex: 87a17601a26964a66d73672d3434a27473cf0000019e7044882ca6736f75726365b06e6f64655f6167656e742f6870632d31a46e6f6465a56870632d31a7626f6f745f6964ce6a0962c0a66c696d6974739188ab776f726b6c6f61645f6964aa6e617669676174696f6eaa72756e74696d655f6964a83366396331623765a56c696d6974ac6d656d6f72795f6c696d6974a9636f6e646974696f6ea6524149534544a472756c65ab4d454d4f52595f5045414ba8696e5f666f726365cd0400ab6c6f776573745f73616665cd0210b16c6f776573745f666f725f6d616e75616ccd0210
    SourceSecrets:
      name: SourceSecrets
      summary: The secrets in the labels of a node's running containers. All other messages have `***` in their place.
      payload:
        $ref: '#/components/schemas/SourceSecrets'
      examples:
      - summary: secrets/hpc-1/sources
        payload:
          v: 1
          id: msg-50
          ts: 1780000000050
          source: node_agent/hpc-1
          node: hpc-1
          endpoints:
          - runtime_id: 3f9c1b7e
            kind: probe
            endpoint: :8080/health?token=example
      x-messagepack-hex: 86a17601a26964a66d73672d3530a27473cf0000019e70448832a6736f75726365b06e6f64655f6167656e742f6870632d31a46e6f6465a56870632d31a9656e64706f696e74739183aa72756e74696d655f6964a83366396331623765a46b696e64a570726f6265a8656e64706f696e74ba3a383038302f6865616c74683f746f6b656e3d6578616d706c65
      description: It is published only once a label has a secret. Only the node's metrics_adapter may read it.
    InstantChange:
      name: InstantChange
      summary: A limit that the agent has changed within its permit. If it lasts, a reconcile reports it to Podman.
      payload:
        $ref: '#/components/schemas/InstantChange'
      examples:
      - summary: node/hpc-1/instant
        payload:
          v: 1
          id: msg-43
          ts: 1780000000043
          source: node_agent/hpc-1
          node: hpc-1
          workload_id: navigation
          runtime_id: 3f9c1b7e
          before:
            memory_limit: 512
          after:
            memory_limit: 1024
          used_memory: 455
          growth_mib_s: 900
      x-messagepack-hex: 8ba17601a26964a66d73672d3433a27473cf0000019e7044882ba6736f75726365b06e6f64655f6167656e742f6870632d31a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6eaa72756e74696d655f6964a83366396331623765a66265666f726581ac6d656d6f72795f6c696d6974cd0200a5616674657281ac6d656d6f72795f6c696d6974cd0400ab757365645f6d656d6f7279cd01c7ac67726f7774685f6d69625f73cd0384
    ValidateRequest:
      name: ValidateRequest
      summary: Ask whether a node has capacity for these limits (ValidateResourceUpdate). `reserve` also reserves it.
      payload:
        $ref: '#/components/schemas/ValidateRequest'
      examples:
      - summary: resources/validate
        payload:
          v: 1
          id: v-1
          ts: 1780000000015
          source: action_controller/main
          node: hpc-1
          workload_id: navigation
          action_id: act-e-7f3a
          attempt: 1
          requested_cpu: 2000
          base_generation: 1779000001
          reserve: true
          keeps_room: false
      x-messagepack-hex: 8ca17601a26964a3762d31a27473cf0000019e7044880fa6736f75726365b6616374696f6e5f636f6e74726f6c6c65722f6d61696ea46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea9616374696f6e5f6964aa6163742d652d37663361a7617474656d707401ad7265717565737465645f637075cd07d0af626173655f67656e65726174696f6ece6a0962c1a772657365727665c3aa6b656570735f726f6f6dc2
      correlationId:
        location: $message.payload#/id
    ValidateReply:
      name: ValidateReply
      summary: Whether the limits are allowed, and if not, why.
      payload:
        $ref: '#/components/schemas/ValidateReply'
      examples:
      - summary: resources/validate/reply
        payload:
          v: 1
          id: msg-16
          ts: 1780000000016
          source: resource_manager/main
          in_reply_to: v-1
          allowed: true
          message: ''
          node: hpc-1
          workload_id: navigation
          available:
            cpu: 3200
            memory: 8554
          generation: 1779000001
      x-messagepack-hex: 8ba17601a26964a66d73672d3136a27473cf0000019e70448810a6736f75726365b57265736f757263655f6d616e616765722f6d61696eab696e5f7265706c795f746fa3762d31a7616c6c6f776564c3a76d657373616765a0a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea9617661696c61626c6582a3637075cd0c80a66d656d6f7279cd216aaa67656e65726174696f6ece6a0962c1
      correlationId:
        location: $message.payload#/in_reply_to
    DesiredRequest:
      name: DesiredRequest
      summary: Record the target of a granted action as desired, or abandon the action.
      payload:
        $ref: '#/components/schemas/DesiredRequest'
      examples:
      - summary: resources/desired
        payload:
          v: 1
          id: d-1
          ts: 1780000000017
          source: action_controller/main
          action_id: act-e-7f3a
          attempt: 1
          node: hpc-1
          workload_id: navigation
          operation: RECORD
          target:
            cpu_limit: 2000
      x-messagepack-hex: 8aa17601a26964a3642d31a27473cf0000019e70448811a6736f75726365b6616374696f6e5f636f6e74726f6c6c65722f6d61696ea9616374696f6e5f6964aa6163742d652d37663361a7617474656d707401a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea96f7065726174696f6ea65245434f5244a674617267657481a96370755f6c696d6974cd07d0
      correlationId:
        location: $message.payload#/id
    DesiredReply:
      name: DesiredReply
      summary: The whole desired state and its generation. `runtime_id` and `boot_id` name its container and agent.
      payload:
        $ref: '#/components/schemas/DesiredReply'
      examples:
      - summary: resources/desired/reply
        payload:
          v: 1
          id: msg-18
          ts: 1780000000018
          source: resource_manager/main
          in_reply_to: d-1
          success: true
          generation: 1779000002
          desired:
            cpu_limit: 2000
            memory_limit: 1024
          runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c
          boot_id: 1779990000
          message: ''
      x-messagepack-hex: 8ba17601a26964a66d73672d3138a27473cf0000019e70448812a6736f75726365b57265736f757263655f6d616e616765722f6d61696eab696e5f7265706c795f746fa3642d31a773756363657373c3aa67656e65726174696f6ece6a0962c2a76465736972656482a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400aa72756e74696d655f6964d94034663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163a7626f6f745f6964ce6a187df0a76d657373616765a0
      correlationId:
        location: $message.payload#/in_reply_to
    ActualReport:
      name: ActualReport
      summary: The result of an update. ResourceManager judges it.
      payload:
        $ref: '#/components/schemas/ActualReport'
      examples:
      - summary: resources/actual
        payload:
          v: 1
          id: a-1
          ts: 1780000000019
          source: action_controller/main
          action_id: act-e-7f3a
          attempt: 1
          node: hpc-1
          workload_id: navigation
          generation: 1779000002
          result: SUCCESS
          actual:
            cpu_limit: 2000
            memory_limit: 1024
          message: ''
          boot_id: 1779990000
          seq: 4711
          fence:
            generation: 1779000002
            attempt: 1
      x-messagepack-hex: 8fa17601a26964a3612d31a27473cf0000019e70448813a6736f75726365b6616374696f6e5f636f6e74726f6c6c65722f6d61696ea9616374696f6e5f6964aa6163742d652d37663361a7617474656d707401a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6eaa67656e65726174696f6ece6a0962c2a6726573756c74a753554343455353a661637475616c82a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400a76d657373616765a0a7626f6f745f6964ce6a187df0a3736571cd1267a566656e636582aa67656e65726174696f6ece6a0962c2a7617474656d707401
      correlationId:
        location: $message.payload#/id
    ActualReply:
      name: ActualReply
      summary: ResourceManager's verdict on the result of an update.
      payload:
        $ref: '#/components/schemas/ActualReply'
      examples:
      - summary: resources/actual/reply
        payload:
          v: 1
          id: msg-20
          ts: 1780000000020
          source: resource_manager/main
          in_reply_to: a-1
          verdict: SYNCHRONIZED
          sync_state: SYNCHRONIZED
          generation: 1779000002
          desired:
            cpu_limit: 2000
            memory_limit: 1024
          message: ''
      x-messagepack-hex: 8aa17601a26964a66d73672d3230a27473cf0000019e70448814a6736f75726365b57265736f757263655f6d616e616765722f6d61696eab696e5f7265706c795f746fa3612d31a776657264696374ac53594e4348524f4e495a4544aa73796e635f7374617465ac53594e4348524f4e495a4544aa67656e65726174696f6ece6a0962c2a76465736972656482a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400a76d657373616765a0
      correlationId:
        location: $message.payload#/in_reply_to
    Reconcile:
      name: Reconcile
      summary: Restore a desired state. It is repeated until a report for that generation arrives.
      payload:
        $ref: '#/components/schemas/Reconcile'
      examples:
      - summary: resources/reconcile
        payload:
          v: 1
          id: msg-21
          ts: 1780000000021
          source: resource_manager/main
          action_id: rec-5d20
          node: hpc-1
          workload_id: navigation
          desired:
            cpu_limit: 2000
            memory_limit: 1024
          generation: 1779000002
          attempt: 2
          boot_id: 1779990000
          runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c
          cause: PERIODIC
      x-messagepack-hex: 8da17601a26964a66d73672d3231a27473cf0000019e70448815a6736f75726365b57265736f757263655f6d616e616765722f6d61696ea9616374696f6e5f6964a87265632d35643230a46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea76465736972656482a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400aa67656e65726174696f6ece6a0962c2a7617474656d707402a7626f6f745f6964ce6a187df0aa72756e74696d655f6964d94034663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163a56361757365a8504552494f444943
      correlationId:
        location: $message.payload#/action_id
    ResourceState:
      name: ResourceState
      summary: The desired and actual state of one container. An unmanaged container is UNKNOWN with generation 0.
      payload:
        $ref: '#/components/schemas/ResourceState'
      examples:
      - summary: resources/state/hpc-1/navigation
        payload:
          v: 1
          id: msg-22
          ts: 1780000000022
          source: resource_manager/main
          node: hpc-1
          workload_id: navigation
          desired:
            cpu_limit: 2000
            memory_limit: 1024
          actual:
            cpu_limit: 2000
            memory_limit: 1024
          sync_state: SYNCHRONIZED
          generation: 1779000002
          since: 1780000000057
          revision: 9
      x-messagepack-hex: 8ca17601a26964a66d73672d3232a27473cf0000019e70448816a6736f75726365b57265736f757263655f6d616e616765722f6d61696ea46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea76465736972656482a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400a661637475616c82a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400aa73796e635f7374617465ac53594e4348524f4e495a4544aa67656e65726174696f6ece6a0962c2a573696e6365cf0000019e70448839a87265766973696f6e09
      description: A container that is stopped (NOT_RUNNING) or gone (UNKNOWN_WORKLOAD) is UNKNOWN, and has no `actual`.
        It keeps its `desired` limits and its capacity. `message` says for how long.
    NodeCapacity:
      name: NodeCapacity
      summary: 'The capacity of one node: available = total × overcommit − allocated − reserved, never below 0.'
      payload:
        $ref: '#/components/schemas/NodeCapacity'
      examples:
      - summary: resources/capacity/hpc-1
        payload:
          v: 1
          id: msg-23
          ts: 1780000000023
          source: resource_manager/main
          node: hpc-1
          total:
            cpu: 8000
            memory: 16384
          allocated:
            cpu: 5000
            memory: 6192
          reserved:
            cpu: 800
            memory: 1638
          available:
            cpu: 2200
            memory: 8554
          unlimited:
          - telemetry
          reservations:
          - navigation act-e-7f3a
      x-messagepack-hex: 8ba17601a26964a66d73672d3233a27473cf0000019e70448817a6736f75726365b57265736f757263655f6d616e616765722f6d61696ea46e6f6465a56870632d31a5746f74616c82a3637075cd1f40a66d656d6f7279cd4000a9616c6c6f636174656482a3637075cd1388a66d656d6f7279cd1830a8726573657276656482a3637075cd0320a66d656d6f7279cd0666a9617661696c61626c6582a3637075cd0898a66d656d6f7279cd216aa9756e6c696d6974656491a974656c656d65747279ac7265736572766174696f6e7391b56e617669676174696f6e206163742d652d37663361
    UpdateRequest:
      name: UpdateRequest
      summary: Give a running container these limits (UpdateResourcesRequest). Absent limits stay as they are.
      payload:
        $ref: '#/components/schemas/UpdateRequest'
      examples:
      - summary: node/hpc-1/update
        payload:
          cpu_limit: 2000
          memory_limit: 1024
          v: 1
          id: u-1
          ts: 1780000000024
          source: action_controller/main
          node: hpc-1
          workload_id: navigation
          action_id: act-e-7f3a
          attempt: 1
          runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c
          generation: 1779000002
          boot_id: 1779990000
          deadline_ms: 10000
      x-messagepack-hex: 8ea96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400a17601a26964a3752d31a27473cf0000019e70448818a6736f75726365b6616374696f6e5f636f6e74726f6c6c65722f6d61696ea46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6ea9616374696f6e5f6964aa6163742d652d37663361a7617474656d707401aa72756e74696d655f6964d94034663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163aa67656e65726174696f6ece6a0962c2a7626f6f745f6964ce6a187df0ab646561646c696e655f6d73cd2710
      description: ActionController always sets generation, boot_id and runtime_id. A request without them is a manual
        change.
      correlationId:
        location: $message.payload#/id
    UpdateReply:
      name: UpdateReply
      summary: The result of an update, judged by what the kernel enforces (UpdateResourcesResponse).
      payload:
        $ref: '#/components/schemas/UpdateReply'
      examples:
      - summary: node/hpc-1/update/reply
        payload:
          v: 1
          id: msg-25
          ts: 1780000000025
          source: node_agent/hpc-1
          in_reply_to: u-1
          node: hpc-1
          action_id: act-e-7f3a
          attempt: 1
          success: true
          partial: false
          message: ''
          workload_id: navigation
          runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c
          generation: 1779000002
          actual:
            cpu_limit: 2000
            memory_limit: 1024
          boot_id: 1779990000
          seq: 4711
          fence:
            generation: 1779000002
            attempt: 1
          status:
            actual_cpu_limit: 2000
            actual_memory_limit: 1024
            update_state: SUCCESS
      x-messagepack-hex: de0013a17601a26964a66d73672d3235a27473cf0000019e70448819a6736f75726365b06e6f64655f6167656e742f6870632d31ab696e5f7265706c795f746fa3752d31a46e6f6465a56870632d31a9616374696f6e5f6964aa6163742d652d37663361a7617474656d707401a773756363657373c3a77061727469616cc2a76d657373616765a0ab776f726b6c6f61645f6964aa6e617669676174696f6eaa72756e74696d655f6964d94034663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163aa67656e65726174696f6ece6a0962c2a661637475616c82a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400a7626f6f745f6964ce6a187df0a3736571cd1267a566656e636582aa67656e65726174696f6ece6a0962c2a7617474656d707401a673746174757383b061637475616c5f6370755f6c696d6974cd07d0b361637475616c5f6d656d6f72795f6c696d6974cd0400ac7570646174655f7374617465a753554343455353
      correlationId:
        location: $message.payload#/in_reply_to
    StatusRequest:
      name: StatusRequest
      summary: Ask for the limits in force (GetResourceStatus), of one container or of all.
      payload:
        $ref: '#/components/schemas/StatusRequest'
      examples:
      - summary: node/hpc-1/status/get
        payload:
          v: 1
          id: q-1
          ts: 1780000000026
          source: policy_manager/main
          node: hpc-1
          workload_id: navigation
      x-messagepack-hex: 86a17601a26964a3712d31a27473cf0000019e7044881aa6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea46e6f6465a56870632d31ab776f726b6c6f61645f6964aa6e617669676174696f6e
      correlationId:
        location: $message.payload#/id
    StatusReply:
      name: StatusReply
      summary: The limits in force. `boot_id` and `seq` say when they were read from the kernel.
      payload:
        $ref: '#/components/schemas/StatusReply'
      examples:
      - summary: node/hpc-1/status/reply
        payload:
          v: 1
          id: msg-27
          ts: 1780000000027
          source: node_agent/hpc-1
          in_reply_to: q-1
          node: hpc-1
          success: true
          message: ''
          boot_id: 1779990000
          seq: 4790
          containers:
          - workload_id: navigation
            runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c
            image_id: 9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e
            started_at: 1779999400000
            running: true
            actual:
              cpu_limit: 2000
              memory_limit: 1024
            usage:
              cpu: 990
              memory: 610
            fence:
              generation: 1779000002
              attempt: 1
            busy: false
            labels:
              io.pullpiri.annotations.model: navigation
          status:
            cpu_limit: 2000
            memory_limit: 1024
            runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c
      x-messagepack-hex: 8ca17601a26964a66d73672d3237a27473cf0000019e7044881ba6736f75726365b06e6f64655f6167656e742f6870632d31ab696e5f7265706c795f746fa3712d31a46e6f6465a56870632d31a773756363657373c3a76d657373616765a0a7626f6f745f6964ce6a187df0a3736571cd12b6aa636f6e7461696e657273918aab776f726b6c6f61645f6964aa6e617669676174696f6eaa72756e74696d655f6964d94034663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163a8696d6167655f6964d94039613265396132653961326539613265396132653961326539613265396132653961326539613265396132653961326539613265396132653961326539613265aa737461727465645f6174cf0000019e703b6040a772756e6e696e67c3a661637475616c82a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400a5757361676582a3637075cd03dea66d656d6f7279cd0262a566656e636582aa67656e65726174696f6ece6a0962c2a7617474656d707401a462757379c2a66c6162656c7381bd696f2e70756c6c706972692e616e6e6f746174696f6e732e6d6f64656caa6e617669676174696f6ea673746174757383a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400aa72756e74696d655f6964d94034663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163
      correlationId:
        location: $message.payload#/in_reply_to
    NodeSnapshot:
      name: NodeSnapshot
      summary: All containers of a node. If it is `truncated`, a container that is not listed may still exist.
      payload:
        $ref: '#/components/schemas/NodeSnapshot'
      examples:
      - summary: node/hpc-1/actual
        payload:
          v: 1
          id: msg-28
          ts: 1780000000028
          source: node_agent/hpc-1
          node: hpc-1
          boot_id: 1779990000
          seq: 4750
          trigger: PERIODIC
          truncated: false
          containers:
          - workload_id: navigation
            runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c
            image_id: 9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e
            started_at: 1779999400000
            running: true
            actual:
              cpu_limit: 2000
              memory_limit: 1024
            usage:
              cpu: 990
              memory: 610
            fence:
              generation: 1779000002
              attempt: 1
            busy: false
            labels:
              io.pullpiri.annotations.model: navigation
      x-messagepack-hex: 8aa17601a26964a66d73672d3238a27473cf0000019e7044881ca6736f75726365b06e6f64655f6167656e742f6870632d31a46e6f6465a56870632d31a7626f6f745f6964ce6a187df0a3736571cd128ea774726967676572a8504552494f444943a97472756e6361746564c2aa636f6e7461696e657273918aab776f726b6c6f61645f6964aa6e617669676174696f6eaa72756e74696d655f6964d94034663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163346631633466316334663163a8696d6167655f6964d94039613265396132653961326539613265396132653961326539613265396132653961326539613265396132653961326539613265396132653961326539613265aa737461727465645f6174cf0000019e703b6040a772756e6e696e67c3a661637475616c82a96370755f6c696d6974cd07d0ac6d656d6f72795f6c696d6974cd0400a5757361676582a3637075cd03dea66d656d6f7279cd0262a566656e636582aa67656e65726174696f6ece6a0962c2a7617474656d707401a462757379c2a66c6162656c7381bd696f2e70756c6c706972692e616e6e6f746174696f6e732e6d6f64656caa6e617669676174696f6e
    NodeInfo:
      name: NodeInfo
      summary: The size of a node, its container runtime, and the limits that can be changed there.
      payload:
        $ref: '#/components/schemas/NodeInfo'
      examples:
      - summary: node/hpc-1/info
        payload:
          v: 1
          id: msg-29
          ts: 1780000000029
          source: node_agent/hpc-1
          node: hpc-1
          boot_id: 1779990000
          total:
            cpu: 8000
            memory: 16384
          podman_version: 4.3.1
          cgroup_version: 2
          rootless: false
          simulated: false
          capabilities:
            cpu_limit:
              supported: true
            cpuset_cpus:
              supported: false
              reason: the cpuset controller is not delegated
      x-messagepack-hex: 8ca17601a26964a66d73672d3239a27473cf0000019e7044881da6736f75726365b06e6f64655f6167656e742f6870632d31a46e6f6465a56870632d31a7626f6f745f6964ce6a187df0a5746f74616c82a3637075cd1f40a66d656d6f7279cd4000ae706f646d616e5f76657273696f6ea5342e332e31ae6367726f75705f76657273696f6e02a8726f6f746c657373c2a973696d756c61746564c2ac6361706162696c697469657382a96370755f6c696d697481a9737570706f72746564c3ab6370757365745f6370757382a9737570706f72746564c2a6726561736f6ed9267468652063707573657420636f6e74726f6c6c6572206973206e6f742064656c656761746564
    NodeEvents:
      name: NodeEvents
      summary: The newest events of a node, the oldest first. Each is repeated in later messages, so count an id once.
      payload:
        $ref: '#/components/schemas/NodeEvents'
      examples:
      - summary: node/hpc-1/events
        payload:
          v: 1
          id: msg-60
          ts: 1780000000060
          source: node_agent/hpc-1
          node: hpc-1
          kills:
          - at: 1779990000120
            number: 1
            limit: 512
            id: 1779990000-1
            span_ms: 15000
            in_outage: true
            workload_id: navigation
          ends:
          - id: 3f9c1b7e52aa-1779995000000
            workload_id: navigation
            image_id: 9d2e41c0
            at: 1779995000000
            exit_code: 1
            memory_limit: 512
            heap:
              runtime: jvm
              option: -Xmx256m
              size: 256
          outages:
          - id: 1779989985120-1779990000120
            since: 1779989985120
            until: 1779990000120
            cause: KILLED
      x-messagepack-hex: 88a17601a26964a66d73672d3630a27473cf0000019e7044883ca6736f75726365b06e6f64655f6167656e742f6870632d31a46e6f6465a56870632d31a56b696c6c739187a26174cf0000019e6fabf1f8a66e756d62657201a56c696d6974cd0200a26964ac313737393939303030302d31a77370616e5f6d73cd3a98a9696e5f6f7574616765c3ab776f726b6c6f61645f6964aa6e617669676174696f6ea4656e64739187a26964ba3366396331623765353261612d31373739393935303030303030ab776f726b6c6f61645f6964aa6e617669676174696f6ea8696d6167655f6964a83964326534316330a26174cf0000019e6ff83cc0a9657869745f636f646501ac6d656d6f72795f6c696d6974cd0200a46865617083a772756e74696d65a36a766da66f7074696f6ea82d586d783235366da473697a65cd0100a76f7574616765739184a26964bb313737393938393938353132302d31373739393930303030313230a573696e6365cf0000019e6fabb760a5756e74696ccf0000019e6fabf1f8a56361757365a64b494c4c4544
    NodeSources:
      name: NodeSources
      summary: The sources of one node.
      payload:
        $ref: '#/components/schemas/NodeSources'
      examples:
      - summary: node/hpc-1/sources
        payload:
          v: 1
          id: msg-35
          ts: 1780000000035
          source: metrics_adapter/hpc-1
          node: hpc-1
          sources:
          - workload_id: navigation
            kind: probe
            address: http://10.88.0.5:8080/health
            metric: latency_ms
            value: 180.0
            at: 1780000000030
          unlisted: 0
      x-messagepack-hex: 87a17601a26964a66d73672d3335a27473cf0000019e70448823a6736f75726365b56d6574726963735f616461707465722f6870632d31a46e6f6465a56870632d31a7736f75726365739186ab776f726b6c6f61645f6964aa6e617669676174696f6ea46b696e64a570726f6265a761646472657373bc687474703a2f2f31302e38382e302e353a383038302f6865616c7468a66d6574726963aa6c6174656e63795f6d73a576616c7565cb4066800000000000a26174cf0000019e7044881ea8756e6c697374656400
    ComponentStatus:
      name: ComponentStatus
      summary: The state of a component. The broker publishes `lost` as the component's MQTT will.
      payload:
        $ref: '#/components/schemas/ComponentStatus'
      examples:
      - summary: component/node_agent/hpc-1
        payload:
          v: 1
          id: msg-30
          ts: 1780000000030
          source: node_agent/hpc-1
          component: node_agent
          instance: hpc-1
          state: ready
          boot_id: 1779990000
          version: 0.13.0
          misread: 'metrics/hpc-1/app/nav measures nothing: it has latency (latency_ms?); known are latency_ms, fps'
          machine: 6b0f2c9d417e
      x-messagepack-hex: 8ba17601a26964a66d73672d3330a27473cf0000019e7044881ea6736f75726365b06e6f64655f6167656e742f6870632d31a9636f6d706f6e656e74aa6e6f64655f6167656e74a8696e7374616e6365a56870632d31a57374617465a57265616479a7626f6f745f6964ce6a187df0a776657273696f6ea6302e31332e30a76d697372656164d95f6d6574726963732f6870632d312f6170702f6e6176206d65617375726573206e6f7468696e673a20697420686173206c6174656e637920286c6174656e63795f6d733f293b206b6e6f776e20617265206c6174656e63795f6d732c20667073a76d616368696e65ac366230663263396434313765
    ScalingControl:
      name: ScalingControl
      summary: Pause or resume automatic scaling, everywhere or for one node or workload. Manual actions still run.
      payload:
        $ref: '#/components/schemas/ScalingControl'
      examples:
      - summary: control/scaling
        payload:
          v: 1
          id: msg-13
          ts: 1780000000013
          source: cli
          paused: true
          node: hpc-1
      x-messagepack-hex: 86a17601a26964a66d73672d3133a27473cf0000019e7044880da6736f75726365a3636c69a6706175736564c3a46e6f6465a56870632d31
    VehicleMode:
      name: VehicleMode
      summary: The vehicle's mode, which selects policies and thresholds. If it is deleted, no mode is set.
      payload:
        $ref: '#/components/schemas/VehicleMode'
      examples:
      - summary: control/mode
        payload:
          v: 1
          id: msg-14
          ts: 1780000000014
          source: cli
          mode: parking
      x-messagepack-hex: 85a17601a26964a66d73672d3134a27473cf0000019e7044880ea6736f75726365a3636c69a46d6f6465a77061726b696e67
    ControlState:
      name: ControlState
      summary: The mode and the pauses in force. PolicyManager stores them, and publishes them on each connection.
      payload:
        $ref: '#/components/schemas/ControlState'
      examples:
      - summary: control/state
        payload:
          v: 1
          id: msg-40
          ts: 1780000000040
          source: policy_manager/main
          revision: 1780000000015
          mode: parking
          pauses:
          - paused: true
            node: hpc-1
      x-messagepack-hex: 87a17601a26964a66d73672d3430a27473cf0000019e70448828a6736f75726365b3706f6c6963795f6d616e616765722f6d61696ea87265766973696f6ecf0000019e7044880fa46d6f6465a77061726b696e67a67061757365739182a6706175736564c3a46e6f6465a56870632d31
    Notice:
      name: Notice
      summary: A change that was no scaling, such as a release, or an agent that has gone away. The history keeps it.
      payload:
        $ref: '#/components/schemas/Notice'
      examples:
      - summary: scaling/notice/resource_manager
        payload:
          v: 1
          id: msg-41
          ts: 1780000000041
          source: resource_manager/main
          component: resource_manager
          at: 1780000000041
          node: hpc-1
          message: the agent of hpc-1 is lost; what is in force there is not known
      x-messagepack-hex: 88a17601a26964a66d73672d3431a27473cf0000019e70448829a6736f75726365b57265736f757263655f6d616e616765722f6d61696ea9636f6d706f6e656e74b07265736f757263655f6d616e61676572a26174cf0000019e70448829a46e6f6465a56870632d31a76d657373616765d93f746865206167656e74206f66206870632d31206973206c6f73743b207768617420697320696e20666f726365207468657265206973206e6f74206b6e6f776e
    DeadLetter:
      name: DeadLetter
      summary: The report of an unusable message, with its topic, the reason, and its first bytes.
      payload:
        $ref: '#/components/schemas/DeadLetter'
      examples:
      - summary: deadletter/monitoring_server
        payload:
          v: 1
          id: msg-31
          ts: 1780000000031
          source: monitoring_server/main
          component: monitoring_server
          topic: metrics/hpc-1/app/navigation
          reason: invalid
          message: 'latency_ms: Input should be a valid number, unable to parse string as a number, not ''slow'''
          head: 7b226c6174656e63795f6d73223a2022736c6f77227d
      x-messagepack-hex: 89a17601a26964a66d73672d3331a27473cf0000019e7044881fa6736f75726365b66d6f6e69746f72696e675f7365727665722f6d61696ea9636f6d706f6e656e74b16d6f6e69746f72696e675f736572766572a5746f706963bc6d6574726963732f6870632d312f6170702f6e617669676174696f6ea6726561736f6ea7696e76616c6964a76d657373616765d95a6c6174656e63795f6d733a20496e7075742073686f756c6420626520612076616c6964206e756d6265722c20756e61626c6520746f20706172736520737472696e672061732061206e756d6265722c206e6f742027736c6f7727a468656164d92c3762323236633631373436353665363337393566366437333232336132303232373336633666373732323764
  schemas:
    ActionOutcome:
      description: How a scaling action ended.
      enum:
      - COMPLETED
      - REJECTED
      - FAILED
      - INCONSISTENT
      type: string
    ActualReply:
      description: ResourceManager's verdict on the result of an update.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        in_reply_to:
          description: id of the request
          maxLength: 256
          minLength: 1
          type: string
        verdict:
          description: ResourceManager's judgement
          allOf:
          - $ref: '#/components/schemas/Verdict'
        sync_state:
          description: how desired and actual relate
          allOf:
          - $ref: '#/components/schemas/SyncState'
        generation:
          default: 0
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: number of the desired state; grows with each recorded one
        desired:
          description: all limits that the workload should have
          allOf:
          - $ref: '#/components/schemas/Limits'
        reason:
          description: why, in one word
          allOf:
          - $ref: '#/components/schemas/Reason'
        message:
          default: ''
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
      type: object
      required:
      - in_reply_to
      - verdict
      - sync_state
    ActualReport:
      description: The result of an update. ResourceManager judges it.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          maxLength: 256
          minLength: 1
          type: string
          description: unique id, chosen by the sender
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        action_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the scaling it belongs to, the same through the whole chain
        attempt:
          default: 1
          maximum: 1000000
          minimum: 1
          type: integer
          description: grows with each retry after a failure; a repeat after silence keeps it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        generation:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: number of the desired state; grows with each recorded one
        result:
          description: the result of the update
          allOf:
          - $ref: '#/components/schemas/UpdateResult'
        actual:
          description: 'limits in force; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Limits'
        reason:
          description: why, in one word
          allOf:
          - $ref: '#/components/schemas/Reason'
        message:
          default: ''
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
        boot_id:
          default: 0
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: which run of the agent or component; grows with each start
        seq:
          default: 0
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: order of the agent's observations within one boot_id
        fence:
          description: the highest generation and attempt that the agent received for this container name
          allOf:
          - $ref: '#/components/schemas/Fence'
        written:
          type: boolean
          description: 'false: nothing of this generation was or will be written; absent: not known'
        instant:
          description: the part of `actual` that is an unrecorded instant change
          allOf:
          - $ref: '#/components/schemas/Limits'
      type: object
      required:
      - id
      - action_id
      - node
      - workload_id
      - generation
      - result
    Amount:
      description: An amount of CPU and memory, such as a node's total or a container's use. Both are always present.
      properties:
        cpu:
          default: 0
          description: millicores
          maximum: 9007199254740992
          minimum: 0
          type: integer
        memory:
          default: 0
          description: MiB
          maximum: 9007199254740992
          minimum: 0
          type: integer
      type: object
    AnnouncedPeak:
      description: An announcement that is in force.
      properties:
        usage:
          description: the CPU and the memory that the application has said it will use
          allOf:
          - $ref: '#/components/schemas/Limits'
        until:
          description: when it ends, UTC epoch ms
          maximum: 9007199254740992
          minimum: 0
          type: integer
        shortfall:
          maxLength: 4096
          type: string
          description: 'why it was not granted; absent: it was, or is about to be'
      required:
      - usage
      - until
      type: object
    AppMetrics:
      description: The performance of an application, measured by itself or by an ECU that watches it. An array of such
        maps is accepted. An unusable field is dropped, and the others are read. Pullpiri's stress metric is accepted
        too. Its `latency` is in ms. Its `cpu_loads` become numbers in `values`.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        latency_ms:
          minimum: 0
          type: number
          description: response time, ms
        throughput:
          minimum: 0
          type: number
          description: work done, per second
        fps:
          minimum: 0
          type: number
          description: frames per second
        values:
          additionalProperties:
            type: number
          description: any other numbers, by name
          maxProperties: 64
          type: object
      type: object
    AppValue:
      description: One measurement of an application. The payload may be the bare number, as text.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        metric:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: latency_ms, throughput, fps, or any other name
        value:
          description: the measurement
          type: number
      type: object
      required:
      - value
    Baseline:
      description: The value that a container's owner last gave one of its limits. Automatic scaling never changes it.
      properties:
        value:
          description: in the unit of the limit
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        revision:
          description: changes whenever the owner sets the limit, even to the same value
          maximum: 9007199254740992
          minimum: 0
          type: integer
        manual:
          type: boolean
          description: 'true: a manual action set it, or it is adopted drift'
        assumed:
          type: boolean
          description: 'true: it was found in force, and piriscale may have set it before a ledger was lost'
        temporary:
          type: boolean
          description: 'true: the present limit is not this value, but is preallocated or borrowed'
      required:
      - value
      - revision
      type: object
    Bottleneck:
      description: What keeps a workload from meeting its threshold.
      enum:
      - CPU_LIMIT
      - MEMORY_LIMIT
      - PAGE_CACHE
      - NEIGHBOURS
      - OUTSIDE_LOAD
      - PARENT_LIMIT
      - NODE_FULL
      - MAXIMUM
      - HARDWARE
      - THREADS
      - DISK
      - DEPENDENCY
      - PAUSED
      - OBSERVING
      - NONE
      type: string
    Capability:
      description: Whether a limit can be changed on this node, and if not, why.
      properties:
        supported:
          type: boolean
          description: whether it can be changed
        reason:
          maxLength: 4096
          type: string
          description: why it cannot be changed
      required:
      - supported
      type: object
    Cause:
      description: Who or what asked for an action.
      properties:
        type:
          default: EXTERNAL
          description: who or what asked for the action
          allOf:
          - $ref: '#/components/schemas/CauseType'
        event_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the performance event it belongs to
        for_workload:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the workload that gets what this action frees
        message:
          maxLength: 4096
          type: string
          description: why, in words
        preallocation:
          type: boolean
          description: 'true: the action only hands out or takes back preallocated capacity; its type is RESTORE'
        instant_from:
          description: 'set if a RECONCILE records instant changes: the values that these limits had before'
          allOf:
          - $ref: '#/components/schemas/Limits'
      type: object
    CauseType:
      description: Who or what asked for a scaling action.
      enum:
      - PERF
      - CLI
      - EXTERNAL
      - RECONCILE
      - RESTORE
      - LEND
      - RETURN
      - MODE
      - STARTUP_BOOST
      - ANNOUNCEMENT
      type: string
    ComponentStatus:
      description: The state of a component. The broker publishes `lost` as the component's MQTT will.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        component:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the kind of component
        instance:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name for an agent, else main
        state:
          description: its state; the broker publishes lost when the connection breaks
          allOf:
          - $ref: '#/components/schemas/ConnectionState'
        boot_id:
          default: 0
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: which run of the agent or component; grows with each start
        version:
          default: ''
          maxLength: 4096
          type: string
          description: the version of piriscale
        problem:
          maxLength: 4096
          type: string
          description: 'what prevents it from working; absent: nothing'
        noisy:
          maxLength: 4096
          type: string
          description: 'topics that overload it, and how many messages it dropped; absent: none'
        misread:
          maxLength: 4096
          type: string
          description: 'metrics and names that it cannot use, with suggestions; absent: none'
        dead_letters:
          maxLength: 4096
          type: string
          description: 'the other messages that it could not use in the last ten minutes; absent: none'
        notes:
          items:
            maxLength: 4096
            type: string
          maxItems: 20
          type: array
          description: 'doubts about labels and models that need no attention; absent: none'
        losses:
          items:
            maxLength: 4096
            type: string
          maxItems: 20
          type: array
          description: 'its stored files that were damaged, and what they held; absent: none'
        machine:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: id of the agent's machine, in parts joined by '-'; two machines have no part in common
        configuration:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: hash of the configured rules; the same in the whole control plane
      type: object
      required:
      - state
    Condition:
      description: What is happening to a limit.
      enum:
      - IGNORED
      - STEADY
      - RAISED
      - LOWERED
      - PROPOSED
      - BLOCKED
      type: string
    ConnectionState:
      description: The state of a component. The broker publishes `lost` as the component's MQTT will.
      enum:
      - init
      - ready
      - disconnected
      - lost
      type: string
    ContainerMetrics:
      description: The use of all containers of a node, once each period. Containers near a limit are also sent in between.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        containers:
          items:
            $ref: '#/components/schemas/ContainerUse'
          type: array
          description: one entry for each container
        repeated_kills:
          items:
            $ref: '#/components/schemas/ContainerUse'
          type: array
          description: earlier reports of OOM kills that may have been lost; count each oom_id once
        highest_memory:
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              maximum: 9007199254740992
              minimum: 0
              type: integer
          type: object
          description: by workload, the highest usage.memory that the watcher has seen since its last report, MiB; the
            container may have ended
      type: object
      required:
      - containers
    ContainerReport:
      description: One container as its NodeAgent sees it. If `actual` is absent, its limits are not known.
      properties:
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        runtime_id:
          default: ''
          maxLength: 256
          type: string
          description: full container id
        image_id:
          default: ''
          maxLength: 256
          type: string
          description: full id of its image
        image_name:
          maxLength: 512
          type: string
          description: 'name of its image, such as localhost/nav:1; absent: not known'
        started_at:
          default: 0
          description: 'UTC epoch ms; 0: never started'
          maximum: 9007199254740992
          minimum: 0
          type: integer
        ended_at:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'when its last run ended, UTC epoch ms; absent: not known'
        running:
          default: true
          type: boolean
          description: running or paused; not stopped
        restarting:
          type: boolean
          description: it is between two runs, and restarts by itself
        restarts:
          description: 'absent: it is in no restart loop'
          allOf:
          - $ref: '#/components/schemas/Restarts'
        paused:
          type: boolean
          description: its processes are frozen, as by `podman pause`
        actual:
          description: 'limits that the kernel enforces; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Limits'
        instant:
          description: the part of `actual` that is an unrecorded instant change
          allOf:
          - $ref: '#/components/schemas/Limits'
        instant_waits:
          type: boolean
          description: 'true: `instant` is too young to be reported to Podman'
        carries_over:
          type: boolean
          description: 'true: the agent decides how much of an instant memory raise reaches a new run'
        requests:
          maxProperties: 8
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/RequestNote'
          type: object
          description: 'what is noted on it about requests; absent: nothing'
        usage:
          default:
            cpu: 0
            memory: 0
          description: what it uses
          allOf:
          - $ref: '#/components/schemas/Amount'
        real_time_cpu:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the part of usage.cpu that real-time threads use
        peak:
          description: its peak use in the last minute, CPU per 0.1 s; only for containers that may lend
          allOf:
          - $ref: '#/components/schemas/Amount'
        needs_its_cpu:
          type: boolean
          description: 'true: it has no CPU limit, and was seen to leave CPU idle at about this usage'
        fence:
          description: the highest generation and attempt that the agent received for this container name
          allOf:
          - $ref: '#/components/schemas/Fence'
        busy:
          default: false
          type: boolean
          description: it was being changed when it was observed
        created_with:
          description: 'its initial limits; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Limits'
        created_with_assumed:
          type: boolean
          description: 'true: `created_with` may be from an update, because Podman has no record of the creation'
        cpu_shares_default:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'its cpu_shares if nobody sets them; absent: 1024'
        options:
          maxProperties: 8
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              maxLength: 128
              type: string
          type: object
          description: 'by limit, its --pids-limit and --cgroup-conf; absent: not known'
        exit_code:
          type: integer
          description: how its last run ended; while it runs, only after a crash in the last ten minutes
        oom_killed:
          type: boolean
          description: whether the kernel ended its last run for lack of memory
        restored_with:
          description: 'set if a checkpoint has ended its last run: the limits that a restore gets'
          allOf:
          - $ref: '#/components/schemas/Limits'
        address:
          maxLength: 64
          type: string
          description: 'the IP address at which its node reaches it; absent: it has none'
        labels:
          additionalProperties:
            type: string
          type: object
          description: its Pullpiri labels
        policy:
          description: 'the scaling settings in its labels; absent: none'
          allOf:
          - $ref: '#/components/schemas/OwnPolicy'
        group:
          maxLength: 256
          type: string
          description: 'equal for the members of one pod or one Pullpiri model; absent: it stands alone'
        parents:
          items:
            $ref: '#/components/schemas/Parent'
          type: array
          description: 'slices and pod whose limits it shares, the outermost first; absent: none'
        cpu_place:
          description: 'where its CPU weight counts; absent: not known'
          allOf:
          - $ref: '#/components/schemas/CpuPlace'
        unit:
          description: 'absent: it has none, or systemd cannot be asked'
          allOf:
          - $ref: '#/components/schemas/UnitReport'
        heap:
          description: 'kept after a run has ended; absent: no such runtime was seen'
          allOf:
          - $ref: '#/components/schemas/Heap'
        deployment:
          description: 'what created it; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Deployment'
      required:
      - workload_id
      type: object
    ContainerUse:
      description: The use and limits of one container, and its signs of shortage since the last sample.
      properties:
        cpu_throttled_percent:
          minimum: 0
          type: number
          description: throttled CPU periods, % of the active periods
        cpu_throttled_ms:
          minimum: 0
          type: number
          description: throttled time, summed over its CPUs, ms
        cpu_pressure_percent:
          minimum: 0
          type: number
          description: time in which a task waited for CPU, %
        real_time_cpu:
          minimum: 0
          type: number
          description: 'the CPU usage of real-time threads, which no limit binds, millicores; absent: none seen'
        memory_pressure_percent:
          minimum: 0
          type: number
          description: time in which a task waited for memory, %
        memory_limit_hits:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: how often it reached its memory limit with no page cache left to free
        memory_refaults:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: pages of files that it had to read from disk again
        memory_fill_percent:
          minimum: 0
          type: number
          description: memory with all page cache, % of its limit
        oom_kills:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: processes that were killed for lack of memory
        io_pressure_percent:
          minimum: 0
          type: number
          description: time in which a task waited for a disk, %; only after it has reached its memory limit
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        runtime_id:
          default: ''
          description: full container id
          maxLength: 256
          type: string
        usage:
          description: what it uses
          allOf:
          - $ref: '#/components/schemas/Amount'
        limits:
          default:
            cpu_limit: null
            memory_limit: null
            cpu_shares: null
            cpuset_cpus: null
            pids_limit: null
            cpu_burst: null
          description: limits in force
          allOf:
          - $ref: '#/components/schemas/Limits'
        cpu_peak:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: CPU use in the busiest 0.2 s since the last sample, millicores
        busy_threads:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'the fewest threads that ran or waited for a CPU at its last readings; absent: not counted'
        memory_peak:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: recent peak of usage.memory if it was higher, MiB
        memory_working_set:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: usage.memory plus the page cache that it reads again, if that is more, MiB
        memory_shared:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the part of usage.memory that is shared memory, such as files in /dev/shm, MiB
        reached:
          items:
            $ref: '#/components/schemas/Reached'
          maxItems: 16
          type: array
          description: other limits that its run has reached in the last ten minutes
        disk_wait:
          description: 'absent: it hardly waits for a disk, or that is not known'
          allOf:
          - $ref: '#/components/schemas/DiskWait'
        oom_cause:
          description: 'whose limit caused oom_kills; absent: not known'
          allOf:
          - $ref: '#/components/schemas/OomCause'
        oom_parent_limit:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the parent's limit that caused them, MiB
        oom_likely:
          type: boolean
          description: 'true: oom_kills is only inferred from how its run failed'
        oom_at:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'when the last of them happened, UTC epoch ms; absent: not known'
        oom_between:
          description: when they happened, if oom_at is not known
          allOf:
          - $ref: '#/components/schemas/Span'
        oom_in_outage:
          type: boolean
          description: 'true: they hit a watched container while no agent ran'
        oom_id:
          maxLength: 256
          minLength: 1
          type: string
          description: identifies this report of oom_kills, and its repetitions
        age_ms:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: time since its start, ms
        cpu_time_ms:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: CPU time since its start, ms
        cpu_shares_default:
          maximum: 262144
          minimum: 2
          type: integer
          description: 'the cpu_shares of a container on this node whose weight nobody has set; absent: 1024'
        processors:
          maxLength: 1024
          type: string
          description: 'the online CPUs on which it runs; absent: those of limits.cpuset_cpus'
      required:
      - workload_id
      - usage
      type: object
    ControlState:
      description: The mode and the pauses in force. PolicyManager stores them, and publishes them on each connection.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        overflow:
          type: string
          description: 'only if the message would exceed 128 KiB: a map in the message''s own format, compressed with
            zlib, in base64; its lists and maps continue those of the message, and its other values replace them'
        revision:
          description: grows with each change; ignore a state with a lower one
          maximum: 9007199254740992
          minimum: 0
          type: integer
        mode:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'absent: that of the configuration'
        unknown_mode:
          maxLength: 4096
          type: string
          description: a note if no policy and no threshold names the mode in force
        similar_mode:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: a known mode of which that one may be a misspelling
        pauses:
          default: []
          description: the last that applies to a workload counts
          items:
            $ref: '#/components/schemas/PauseInForce'
          maxItems: 1000
          type: array
      type: object
      required:
      - revision
    CpuBounds:
      description: The range of a CPU limit, and the rank with which its container gets and gives CPU.
      properties:
        restore_after_s:
          exclusiveMinimum: 0
          type: number
          description: 'an unused raise steps back after this long; absent: never'
        unused_s:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: a new run counts this long towards `restore_after_s`
        unused_limit:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the limit to which `unused_s` belongs
        rest:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'the target to which an undisturbed limit drifts, using only free capacity; absent: its floor'
        at_least:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: a raise goes at least this far
        short_percent:
          exclusiveMinimum: 0
          maximum: 100
          type: number
          description: no limit steps back to one of which more than this would be used
        need:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the agent makes room for this limit, and proposes what fits
        need_kind:
          description: 'why it needs that; absent: its limit is nearly used'
          allOf:
          - $ref: '#/components/schemas/NeedKind'
        announced:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the limit for an announced peak, which it keeps against announcements of no higher rank
        lowest:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: for others, the limit may fall below its floor, down to this
        lowest_for:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'the minimum priority for which it falls to `lowest`; 101: only for baselines and manual actions,
            102: only for floors'
        job:
          default: false
          description: 'true: nobody waits for it, so it yields to services of its priority'
          type: boolean
        peak:
          description: what a service's peaks need; no job of its priority gets that, and it does not step back
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        most_borrowed:
          description: set for a job that borrows idle CPU, which it gets up to this limit
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        standing:
          description: 'what its own metric shows: IN_TIME gives to an equal that is LATE, and IN_DOUBT to anybody; absent:
            it has no such metric'
          allOf:
          - $ref: '#/components/schemas/Standing'
      type: object
    CpuPlace:
      description: 'Where a container competes for CPU: among the children of one cgroup, and on some of the processors.'
      properties:
        path:
          default: ''
          description: 'that cgroup; empty: the top'
          maxLength: 1024
          type: string
        shares:
          default: []
          description: the weight of each cgroup in the path, the outermost first
          items:
            maximum: 9007199254740992
            minimum: 0
            type: integer
          type: array
        quota:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the lowest CPU limit above the container, millicores
        processors:
          maxLength: 1024
          type: string
          description: 'the online CPUs on which it runs; absent: not known'
      type: object
    DeadLetter:
      description: The report of an unusable message, with its topic, the reason, and its first bytes.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        component:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the component that could not use it
        topic:
          maxLength: 4096
          type: string
          description: the topic of the message
        reason:
          description: why, in one word
          allOf:
          - $ref: '#/components/schemas/RejectReason'
        message:
          default: ''
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
        head:
          default: ''
          description: its first 64 bytes, hex
          maxLength: 128
          type: string
      type: object
      required:
      - topic
      - reason
    Deployment:
      description: What created a container, and so where its owner writes its limits and labels.
      properties:
        tool:
          description: pullpiri, compose, quadlet, systemd (another unit), ankaios, podman (none of these), or pause
            (a pod's infra container); later releases may add others
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
        name:
          maxLength: 128
          type: string
          description: the model, compose project, unit, or Ankaios workload
        member:
          maxLength: 128
          type: string
          description: its name in the model or kube YAML, or its compose service
        file:
          maxLength: 4096
          type: string
          description: 'the model''s or project''s file on its node; absent: not known'
        more_files:
          items:
            maxLength: 4096
            type: string
          maxItems: 8
          type: array
          description: 'the project''s files after the first; absent: not known'
        generated_name:
          type: boolean
          description: 'true: Podman or `compose run` named it; no successor'
        cpu_period_us:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: set if it has --cpu-period or --cpu-quota, not --cpus
        memory_reservation:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: its --memory-reservation, MiB
        swap:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: what its --memory-swap allows beyond its memory limit, MiB
      required:
      - tool
      type: object
    DesiredOperation:
      description: What ActionController wants done with the desired state.
      enum:
      - RECORD
      - ABANDON
      type: string
    DesiredReply:
      description: The whole desired state and its generation. `runtime_id` and `boot_id` name its container and agent.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        in_reply_to:
          description: id of the request
          maxLength: 256
          minLength: 1
          type: string
        success:
          type: boolean
          description: whether it was done
        generation:
          default: 0
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: number of the desired state; grows with each recorded one
        desired:
          description: all limits that the workload should have
          allOf:
          - $ref: '#/components/schemas/Limits'
        replaces:
          description: the CPU and memory limits before this action, if known
          allOf:
          - $ref: '#/components/schemas/Limits'
        unlimited:
          items:
            type: string
          type: array
          description: 'names in `desired` whose value stands for no limit; absent: none'
        requests:
          maxProperties: 8
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/RequestNote'
          type: object
          description: the limits that are only requested for a while
        runtime_id:
          default: ''
          type: string
          description: full container id
        boot_id:
          default: 0
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: which run of the agent or component; grows with each start
        reason:
          description: why, in one word
          allOf:
          - $ref: '#/components/schemas/Reason'
        message:
          default: ''
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
        verdict:
          description: ResourceManager's judgement
          allOf:
          - $ref: '#/components/schemas/Verdict'
      type: object
      required:
      - in_reply_to
      - success
    DesiredRequest:
      description: Record the target of a granted action as desired, or abandon the action.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          maxLength: 256
          minLength: 1
          type: string
          description: unique id, chosen by the sender
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        action_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the scaling it belongs to, the same through the whole chain
        attempt:
          default: 1
          maximum: 1000000
          minimum: 1
          type: integer
          description: grows with each retry after a failure; a repeat after silence keeps it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        operation:
          description: record the target, or abandon the action
          allOf:
          - $ref: '#/components/schemas/DesiredOperation'
        target:
          default:
            cpu_limit: null
            memory_limit: null
            cpu_shares: null
            cpuset_cpus: null
            pids_limit: null
            cpu_burst: null
          description: the requested limits; absent limits stay as they are
          allOf:
          - $ref: '#/components/schemas/Limits'
        term:
          maxLength: 256
          minLength: 1
          type: string
          description: set if a RECORD did not wait for its grant; it is valid only in this term
        manual:
          type: boolean
          description: 'whether the target becomes the baseline once it is in force; absent: not known'
        temporary:
          type: boolean
          description: 'true: the target is preallocated or borrowed, so even a release makes no baseline of it'
        for_s:
          maximum: 86400
          minimum: 0
          type: number
          description: 'the target is a floor for so many seconds; 0: it ends the floors of its limits'
        as_created:
          type: boolean
          description: 'true: these limits return to the created ones, and are then no longer desired'
        expired:
          type: boolean
          description: 'true: the action is abandoned because it has waited too long'
      type: object
      required:
      - id
      - action_id
      - node
      - workload_id
      - operation
    Diagnosis:
      description: One bottleneck with its evidence.
      properties:
        bottleneck:
          description: what holds the workload back
          allOf:
          - $ref: '#/components/schemas/Bottleneck'
        evidence:
          default: ''
          description: the measurements that show it, in words
          maxLength: 4096
          type: string
        limit:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the limit that it is about, such as cpu_limit
        workloads:
          default: []
          description: the other workloads that it is about
          items:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          maxItems: 8
          type: array
        unseen:
          maxLength: 4096
          type: string
          description: 'with NONE: what its kernel does not count, in words'
        detail:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'a special case of the bottleneck: starved_job, borrowing_stopped, despite_weight, borrowing_job,
            lowest_weight, in_headroom, peaks_do_not_fit, may_hang, may_poll, shared_cpus, io_limit, unit, pod_or_slice'
        overcommit:
          exclusiveMinimum: 0
          type: number
          description: 'only in a stored history, with peaks_do_not_fit: the CPU overcommit that was needed'
      required:
      - bottleneck
      type: object
    DiskWait:
      description: A container's lasting wait for a disk.
      properties:
        percent:
          description: time in which a task waited for a disk, % of about the last ten seconds
          maximum: 9007199254740992
          minimum: 0
          type: integer
        limits:
          default: []
          description: its own I/O limits
          items:
            $ref: '#/components/schemas/IoLimit'
          maxItems: 8
          type: array
      required:
      - percent
      type: object
    Ending:
      description: How an episode ended.
      enum:
      - RECOVERED
      - LOAD_ENDED
      - SAMPLES_STOPPED
      - CONTAINER_ENDED
      - PIRISCALE_STOPPED
      - RULES_CHANGED
      type: string
    EventOutcome:
      description: How a performance event ended.
      enum:
      - NOT_REQUIRED
      - COMPLETED
      - REJECTED
      - FAILED
      - INCONSISTENT
      type: string
    FailedEnd:
      description: A run of a watched container, or its restore, that has failed although nobody had stopped it.
      properties:
        id:
          maxLength: 256
          minLength: 1
          type: string
          description: unique id, chosen by the sender
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        image_id:
          default: ''
          maxLength: 256
          type: string
          description: full id of its image
        at:
          description: when it ended, UTC epoch ms
          maximum: 9007199254740992
          minimum: 0
          type: integer
        exit_code:
          description: the exit code of its first process, or of Podman for a restore
          type: integer
        oom_killed:
          type: boolean
          description: 'true: the kernel has ended it for lack of memory'
        memory_limit:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'its last memory limit, MiB; absent: none, or not known'
        was_raised:
          type: boolean
          description: 'true: that was more than it had been created with'
        full_shm:
          type: boolean
          description: 'true: it has left its /dev/shm full'
        failed_restore:
          type: boolean
          description: 'true: it is a restore of a checkpoint, and never ran'
        checkpointed_at:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when that checkpoint was made, UTC epoch ms
        heap:
          description: 'absent: no language runtime with a fixed heap was seen'
          allOf:
          - $ref: '#/components/schemas/Heap'
        deployment:
          description: 'what created it; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Deployment'
      required:
      - id
      - workload_id
      - at
      - exit_code
      type: object
    Fence:
      description: The highest generation and attempt that an agent received for a container name. It refuses lower ones.
      properties:
        generation:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: number of the desired state; grows with each recorded one
        attempt:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: grows with each retry after a failure; a repeat after silence keeps it
      required:
      - generation
      - attempt
      type: object
    Floor:
      description: The minimum that a request has given a limit for a while. It is listed until the limit has returned.
      properties:
        value:
          description: the minimum, in the unit of the limit
          maximum: 9007199254740992
          minimum: 0
          type: integer
        for_s:
          description: the duration that was asked for, seconds
          exclusiveMinimum: 0
          maximum: 86400
          type: number
        until:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'when it ends, UTC epoch ms; absent: it has ended'
        highest:
          description: the highest value of this request and of those that it has renewed
          maximum: 9007199254740992
          minimum: 0
          type: integer
      required:
      - value
      - for_s
      - highest
      type: object
    Heap:
      description: A language runtime that fixes its largest heap at its start. Without an option, the memory limit decides.
      properties:
        runtime:
          description: jvm, node, dotnet or go; later releases may add others
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
        option:
          maxLength: 128
          type: string
          description: 'the option that sets the heap, such as -Xmx256m; absent: none in its command or environment'
        size:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'the largest heap, MiB; absent: no option gives a fixed size'
      required:
      - runtime
      type: object
    HostMemory:
      description: The memory of the whole machine, even if the node is only a part of it.
      properties:
        total:
          description: MemTotal, MiB
          maximum: 9007199254740992
          minimum: 0
          type: integer
        used:
          description: used outside the containers and not reclaimable, MiB; it ignores small or brief changes
          maximum: 9007199254740992
          minimum: 0
          type: integer
      required:
      - total
      - used
      type: object
    Indicator:
      description: A metric's value and its threshold.
      properties:
        metric:
          maxLength: 128
          minLength: 1
          type: string
          description: latency_ms, throughput, fps, a name in `values`, cpu_percent, throttled_percent, memory_percent
            or piriscale.held_back_percent
        value:
          type: number
          description: the median of its window
        threshold:
          type: number
          description: beyond this value the workload counts as degraded
        below:
          type: boolean
          description: 'true: a lower value is worse; absent: only for throughput'
        from_kernel:
          type: boolean
          description: 'true: the kernel measures this metric of a service'
        in_time:
          type: boolean
          description: 'true: the workload''s own metric meets its threshold'
      required:
      - metric
      - value
      - threshold
      type: object
    InstantBounds:
      description: The bounds within which the agent may change the limits of one container.
      properties:
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        runtime_id:
          description: the container; a re-created one needs a new permit
          maxLength: 256
          type: string
        most:
          description: the maxima of the agent's raises; an absent limit is not raised
          allOf:
          - $ref: '#/components/schemas/Limits'
        least_cpu:
          description: 'the agent may lower its CPU limit to this for another container; absent: not at all'
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        factor:
          default: 2.0
          description: one raise multiplies a limit by this
          maximum: 100
          minimum: 1
          type: number
        memory:
          description: 'absent: the agent leaves the memory limit alone'
          allOf:
          - $ref: '#/components/schemas/MemoryBounds'
        cpu:
          description: 'absent: the agent leaves the CPU limit alone'
          allOf:
          - $ref: '#/components/schemas/CpuBounds'
        proposes:
          type: boolean
          description: 'true: the agent only proposes changes of its limits'
        observed:
          type: boolean
          description: 'true: no neighbour is lowered for its proposed raises'
        priority:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: who is served first when several need the last capacity
      required:
      - workload_id
      - runtime_id
      - most
      type: object
    InstantChange:
      description: A limit that the agent has changed within its permit. If it lasts, a reconcile reports it to Podman.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        runtime_id:
          default: ''
          maxLength: 256
          type: string
          description: full container id
        before:
          description: the limit before the change
          allOf:
          - $ref: '#/components/schemas/Limits'
        after:
          description: the limit that was written
          allOf:
          - $ref: '#/components/schemas/Limits'
        for_workload:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: set if capacity was taken for this workload
        carried_over:
          type: boolean
          description: 'true: a new run gets what the last one needed'
        used_memory:
          description: the memory that could not be reclaimed, MiB
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        growth_mib_s:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: how fast that memory grew, MiB per second
        used_cpu:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the recent usage of a lowered container, millicores
        in_use:
          type: boolean
          description: 'true: a lowered container may have been using that CPU'
        makes_room:
          type: boolean
          description: 'true: it was lowered so that other limits fit'
        throttled_ms:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: for how long the CPU limit had just held it back
      type: object
      required:
      - workload_id
      - before
      - after
    InstantRefusal:
      description: How far the agent can raise a limit, which bound stops it there, and who holds that capacity.
      properties:
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        runtime_id:
          maxLength: 256
          type: string
          description: full container id
        limit:
          description: the limit that could not be raised
          enum:
          - cpu_limit
          - memory_limit
          type: string
        attainable:
          description: the highest limit that it can get, in millicores or MiB
          maximum: 9007199254740992
          minimum: 0
          type: integer
        needed:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: set if it needs more than `attainable` already
        bound:
          description: MAXIMUM, PARENT, NODE, HOST (real memory), or PROCESSORS (the holder has waited for them); later
            releases may add others
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
        size:
          description: the capacity of that bound
          maximum: 9007199254740992
          minimum: 0
          type: integer
        parent:
          maxLength: 256
          type: string
          description: 'with PARENT: its pod, unit or slice as a path, or such as cpuset:4-7'
        holders:
          default: {}
          description: who holds most of it, and how much
          maxProperties: 16
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              maximum: 9007199254740992
              minimum: 0
              type: integer
          type: object
        stopped:
          items:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          maxItems: 16
          type: array
          description: the `holders` that do not run
        for_unlimited:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: what is set aside for containers without a limit
        has_real_time:
          type: boolean
          description: 'true: `for_unlimited` covers real-time threads too'
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'when it was refused, UTC epoch ms; absent: it has not asked'
      required:
      - workload_id
      - runtime_id
      - limit
      - attainable
      - bound
      - size
      type: object
    IoLimit:
      description: A container's own limit on the traffic of one disk.
      properties:
        option:
          description: Podman's option, such as --device-write-bps
          maxLength: 32
          type: string
        device:
          description: its path, or its major and minor number
          maxLength: 64
          type: string
        value:
          description: bytes or operations per second
          maximum: 9007199254740992
          minimum: 0
          type: integer
      required:
      - option
      - device
      - value
      type: object
    LastFailure:
      description: The last failed action of a workload.
      properties:
        reason:
          description: why, in one word
          allOf:
          - $ref: '#/components/schemas/Reason'
        action_id:
          type: string
          description: the scaling it belongs to, the same through the whole chain
        ts:
          description: UTC epoch ms
          maximum: 9007199254740992
          minimum: 0
          type: integer
      required:
      - reason
      - action_id
      - ts
      type: object
    Leak:
      description: 'A likely memory leak: the usage between the workload''s peaks has grown steadily.'
      properties:
        mib_per_s:
          description: the sustained growth, MiB per second
          minimum: 0
          type: number
        from_mib:
          description: the usage when the growth began, MiB
          maximum: 9007199254740992
          minimum: 0
          type: integer
        to_mib:
          description: the usage that it has reached, MiB
          maximum: 9007199254740992
          minimum: 0
          type: integer
        maximum:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'the highest limit that it can get, MiB; absent: it is not growing towards one'
        killed:
          type: boolean
          description: 'true: an OOM kill has ended the growth'
        held_back:
          type: boolean
          description: 'true: it is a service that was short of CPU meanwhile'
        paused:
          type: boolean
          description: 'true: it has stopped growing, but not for long enough to tell'
      required:
      - mib_per_s
      - from_mib
      - to_mib
      type: object
    LimitStatus:
      description: What the agent has decided about one limit, and how far it would lower it. Values are millicores or
        MiB.
      properties:
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        runtime_id:
          maxLength: 256
          type: string
          description: full container id
        limit:
          description: the limit that it describes
          enum:
          - cpu_limit
          - memory_limit
          type: string
        condition:
          description: what has happened to the limit within the last 3 s
          allOf:
          - $ref: '#/components/schemas/Condition'
        rule:
          description: 'the rule that has decided; absent: the limit is steady'
          allOf:
          - $ref: '#/components/schemas/Rule'
        in_force:
          description: the limit to which the two lowest values belong
          maximum: 9007199254740992
          minimum: 0
          type: integer
        lowest_safe:
          description: the lowest limit that is safe now; anybody may get what is above it
          maximum: 9007199254740992
          minimum: 0
          type: integer
        lowest_for_manual:
          description: the limit that it keeps against a manual action that waits
          maximum: 9007199254740992
          minimum: 0
          type: integer
        unused_s:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'for how long a lower limit has been enough, also in earlier runs; absent: not counted'
      required:
      - workload_id
      - runtime_id
      - limit
      - condition
      - in_force
      - lowest_safe
      - lowest_for_manual
      type: object
    Limits:
      additionalProperties: false
      description: The limits of one container. In `target` and `desired`, an absent limit is not requested. In `actual`,
        an absent limit is unlimited.
      properties:
        cpu_limit:
          description: CPU limit, millicores (2000 is 2 CPUs)
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        memory_limit:
          description: memory limit, MiB
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        cpu_shares:
          maximum: 262144
          minimum: 2
          type: integer
          description: relative CPU weight, 2 to 262144
        cpuset_cpus:
          maxLength: 1024
          type: string
          description: CPUs it may run on, such as "0-2,4"
        pids_limit:
          maximum: 4194304
          minimum: 1
          type: integer
          description: limit of processes and threads
        cpu_burst:
          maximum: 1099511627776
          minimum: 0
          type: integer
          description: 'CPU time that it may save up for later periods, microseconds; 0: none'
      type: object
    Loan:
      description: Capacity that one workload lends to another, until it needs it again.
      properties:
        lender:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the workload that gives the capacity
        borrower:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the workload that gets the capacity
        lent:
          description: the amount that moved from lender to borrower
          allOf:
          - $ref: '#/components/schemas/Amount'
        had:
          description: the lender's limits before the loan; it never gets more back
          allOf:
          - $ref: '#/components/schemas/Amount'
        since:
          description: UTC epoch ms
          maximum: 9007199254740992
          minimum: 0
          type: integer
      required:
      - lender
      - borrower
      - lent
      - had
      - since
      type: object
    MemoryBounds:
      description: The range of a memory limit.
      properties:
        restore_after_s:
          exclusiveMinimum: 0
          type: number
          description: 'an unused raise steps back after this long; absent: never'
        unused_s:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: a new run counts this long towards `restore_after_s`
        unused_limit:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the limit to which `unused_s` belongs
        rest:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'the target to which an undisturbed limit drifts, using only free capacity; absent: its floor'
        at_least:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: a raise goes at least this far
        short_percent:
          exclusiveMinimum: 0
          maximum: 100
          type: number
          description: no limit steps back to one of which more than this would be used
        need:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the agent makes room for this limit, and proposes what fits
        need_kind:
          description: 'why it needs that; absent: its limit is nearly used'
          allOf:
          - $ref: '#/components/schemas/NeedKind'
        announced:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the limit for an announced peak, which it keeps against announcements of no higher rank
        lowest:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: for others, the limit may fall below its floor, down to this
        lowest_for:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'the minimum priority for which it falls to `lowest`; 101: only for baselines and manual actions,
            102: only for floors'
        floor:
          description: 'unused memory above this may go to others; absent: it keeps its unused memory'
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        baseline:
          description: set if an action has raised the limit; a run that sizes its heap starts with this
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
      type: object
    ModeCap:
      description: The maximum of the vehicle's mode keeps a workload from getting more.
      properties:
        mode:
          description: the mode in force, in lower case
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
        max:
          description: the maxima of that mode which its limits have reached
          allOf:
          - $ref: '#/components/schemas/Limits'
      required:
      - mode
      - max
      type: object
    Moment:
      description: What the watched workloads of a node needed of one resource, within the same second.
      properties:
        at_ms:
          description: when it was, UTC epoch ms; only for information
          maximum: 9007199254740992
          minimum: 0
          type: integer
        mode:
          maxLength: 4096
          type: string
          description: 'the vehicle''s mode; absent: none'
        needs:
          description: millicores or MiB by stable name, for the largest that ran
          maxProperties: 64
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              maximum: 9007199254740992
              minimum: 0
              type: integer
          type: object
      required:
      - at_ms
      - needs
      type: object
    NeedKind:
      description: Why a container needs a higher limit. This decides which neighbours must give up capacity.
      enum:
      - FLOOR
      - QUEUE
      - BOOST
      - ANNOUNCED
      type: string
    NodeCapacity:
      description: 'The capacity of one node: available = total × overcommit − allocated − reserved, never below 0.'
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        total:
          description: the size of the node
          allOf:
          - $ref: '#/components/schemas/Amount'
        allocated:
          description: what all running containers may use together, and what is promised to actions under way
          allOf:
          - $ref: '#/components/schemas/Amount'
        reserved:
          description: kept for the system
          allOf:
          - $ref: '#/components/schemas/Amount'
        available:
          description: total − allocated − reserved, never below 0
          allOf:
          - $ref: '#/components/schemas/Amount'
        allocatable:
          description: 'total × overcommit − reserved; absent: total − reserved'
          allOf:
          - $ref: '#/components/schemas/Amount'
        ceiling:
          description: 'what the limits may add up to: `allocatable`, or `real_memory` − `host_margin` if that is lower,
            less a steady allowance for `unlimited_usage`'
          allOf:
          - $ref: '#/components/schemas/Amount'
        unlimited_usage:
          description: the part of `allocated` that is usage which no limit binds
          allOf:
          - $ref: '#/components/schemas/Amount'
        held:
          description: the part of `allocated` that is held for stopped containers
          allOf:
          - $ref: '#/components/schemas/Amount'
        held_for_absent:
          description: the part of `held` that yields to running ones
          allOf:
          - $ref: '#/components/schemas/Amount'
        yielding:
          maxProperties: 200
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/Amount'
          type: object
          description: what the largest holds yield to automatic raises of running workloads; needs a watcher
        for_starts:
          description: 'what the automatic raise of a stopped container can get: the free capacity, what running containers
            would give, and `yielding`; absent: all containers run'
          allOf:
          - $ref: '#/components/schemas/Amount'
        host_usage:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'memory that is used outside the containers and not reclaimable, MiB; absent: not known'
        real_memory:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the machine's memory less `host_usage`, MiB
        host_margin:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'what automatic raises leave free of MemAvailable, MiB; absent: that is not checked'
        unlimited:
          default: []
          description: containers without a limit; their measured use counts, but not CPU that others outrank
          items:
            type: string
          type: array
        reservations:
          default: []
          description: workload and action_id of each action that holds capacity, at most 32
          items:
            type: string
          type: array
        term:
          maxLength: 256
          minLength: 1
          type: string
          description: changes when ResourceManager starts, or fails to store a request
        processors:
          description: 'its online CPUs; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Processors'
        sets:
          items:
            $ref: '#/components/schemas/ProcessorSet'
          maxItems: 64
          type: array
          description: 'the smallest first; absent: all containers share the same CPUs'
      type: object
      required:
      - total
      - allocated
      - reserved
      - available
    NodeEvents:
      description: The newest events of a node, the oldest first. Each is repeated in later messages, so count an id
        once.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        overflow:
          type: string
          description: 'only if the message would exceed 128 KiB: a map in the message''s own format, compressed with
            zlib, in base64; its lists and maps continue those of the message, and its other values replace them'
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        kills:
          default: []
          description: OOM kills
          items:
            $ref: '#/components/schemas/WitnessedKill'
          maxItems: 64
          type: array
        ends:
          default: []
          description: runs that have failed
          items:
            $ref: '#/components/schemas/FailedEnd'
          maxItems: 64
          type: array
        outages:
          default: []
          description: the times in which no agent ran
          items:
            $ref: '#/components/schemas/Outage'
          maxItems: 64
          type: array
      type: object
    NodeInfo:
      description: The size of a node, its container runtime, and the limits that can be changed there.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        boot_id:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: which run of the agent or component; grows with each start
        machine:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: id of the agent's machine, in parts joined by '-'; two machines have no part in common
        total:
          description: the size of the node
          allOf:
          - $ref: '#/components/schemas/Amount'
        processors:
          description: 'its online CPUs; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Processors'
        podman_version:
          default: ''
          type: string
          description: the version that Podman reports
        cgroup_version:
          default: 0
          maximum: 2
          minimum: 0
          type: integer
          description: '1 or 2; 0: not known'
        rootless:
          default: false
          type: boolean
          description: Podman runs without root
        simulated:
          default: false
          type: boolean
          description: its containers exist in memory only
        capabilities:
          additionalProperties:
            $ref: '#/components/schemas/Capability'
          type: object
          description: for each limit, whether it can be changed on this node
      type: object
      required:
      - boot_id
      - total
    NodeLimits:
      description: The status of a node's limits. An unlisted one has nothing to give, and is steady or not in the permit.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        overflow:
          type: string
          description: 'only if the message would exceed 128 KiB: a map in the message''s own format, compressed with
            zlib, in base64; its lists and maps continue those of the message, and its other values replace them'
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        boot_id:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: which run of the agent or component; grows with each start
        limits:
          default: []
          description: empty while the watcher does not work
          items:
            $ref: '#/components/schemas/LimitStatus'
          maxItems: 1000
          type: array
      type: object
      required:
      - boot_id
    NodeLoans:
      description: The loans on a node. The message is deleted when there are none.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        loans:
          description: the oldest first
          items:
            $ref: '#/components/schemas/Loan'
          maxItems: 256
          type: array
        background:
          items:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          type: array
          description: 'the jobs that borrow idle CPU; absent: none'
      type: object
      required:
      - loans
    NodeMetrics:
      description: The resource use of a whole node.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        cpu_usage:
          description: CPU in use, % of the node
          minimum: 0
          type: number
        cpu_count:
          description: number of CPUs
          maximum: 9007199254740992
          minimum: 0
          type: integer
        used_memory:
          description: memory in use, bytes
          maximum: 9007199254740992
          minimum: 0
          type: integer
        total_memory:
          description: memory of the node, bytes
          maximum: 9007199254740992
          minimum: 0
          type: integer
        rx_bytes:
          default: 0
          description: received since boot, bytes
          maximum: 9007199254740992
          minimum: 0
          type: integer
        tx_bytes:
          default: 0
          description: sent since boot, bytes
          maximum: 9007199254740992
          minimum: 0
          type: integer
        read_bytes:
          default: 0
          description: read from disks since boot, bytes
          maximum: 9007199254740992
          minimum: 0
          type: integer
        write_bytes:
          default: 0
          description: written to disks since boot, bytes
          maximum: 9007199254740992
          minimum: 0
          type: integer
        processor_usage:
          items:
            maximum: 9007199254740992
            minimum: 0
            type: integer
          maxItems: 8192
          type: array
          description: 'CPU in use on each processor, by its number, %; absent: not known'
      type: object
      required:
      - cpu_usage
      - cpu_count
      - used_memory
      - total_memory
    NodeMoments:
      description: The moments at which a node was fullest, in all modes. They show which peaks come together. A workload
        is removed from them when its image changes, and when its recommendation is reset.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        overflow:
          type: string
          description: 'only if the message would exceed 128 KiB: a map in the message''s own format, compressed with
            zlib, in base64; its lists and maps continue those of the message, and its other values replace them'
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        room:
          description: 'what the limits on the node may add up to; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Amount'
        cpu:
          default: []
          description: the highest sum first
          items:
            $ref: '#/components/schemas/Moment'
          maxItems: 48
          type: array
        memory:
          default: []
          description: the highest sum first
          items:
            $ref: '#/components/schemas/Moment'
          maxItems: 48
          type: array
      type: object
    NodePause:
      description: A command to pause or resume, as far as it applies to one node.
      properties:
        paused:
          type: boolean
          description: 'true: pause; false: resume'
        workload:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'absent: all workloads'
      required:
      - paused
      type: object
    NodeSnapshot:
      description: All containers of a node. If it is `truncated`, a container that is not listed may still exist.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        overflow:
          type: string
          description: 'only if the message would exceed 128 KiB: a map in the message''s own format, compressed with
            zlib, in base64; its lists and maps continue those of the message, and its other values replace them'
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        boot_id:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: which run of the agent or component; grows with each start
        machine:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: id of the agent's machine, in parts joined by '-'; two machines have no part in common
        former_names:
          items:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          maxItems: 16
          type: array
          description: 'the earlier names of a node that is named after its host; absent: none'
        seq:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: order of the agent's observations within one boot_id
        uptime_ms:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: for how long the machine has run since its boot, ms
        trigger:
          description: why it was published
          allOf:
          - $ref: '#/components/schemas/SnapshotTrigger'
        truncated:
          default: false
          type: boolean
          description: 'the list is incomplete: a container that is not listed may still exist'
        left_out:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: how many containers did not fit; watched ones come first
        containers:
          default: []
          items:
            $ref: '#/components/schemas/ContainerReport'
          type: array
          description: one entry for each container
        host_memory:
          description: 'the machine''s memory; absent: not measured'
          allOf:
          - $ref: '#/components/schemas/HostMemory'
        ended_with_full_shm:
          items:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          maxItems: 8
          type: array
          description: the newest workloads whose last ended run was seen to leave its /dev/shm full
      type: object
      required:
      - boot_id
      - seq
      - trigger
    NodeSources:
      description: The sources of one node.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        sources:
          default: []
          items:
            $ref: '#/components/schemas/SourceStatus'
          type: array
          description: one entry for each source
        unlisted:
          default: 0
          description: further sources that did not fit into this message
          maximum: 9007199254740992
          minimum: 0
          type: integer
      type: object
    Notice:
      description: A change that was no scaling, such as a release, or an agent that has gone away. The history keeps
        it.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        component:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the component that tells it
        at:
          description: when it happened, UTC epoch ms
          maximum: 9007199254740992
          minimum: 0
          type: integer
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'absent: it concerns all nodes'
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'absent: it concerns all workloads'
        message:
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
      type: object
      required:
      - at
      - message
    OnShortage:
      description: What happens to an action if capacity is short.
      enum:
      - reject
      - wait
      type: string
    OomCause:
      description: 'Whose memory ran out: the container''s, that of its pod, unit or slice, or the node''s.'
      enum:
      - CONTAINER
      - PARENT
      - NODE
      type: string
    OomKill:
      description: One report of OOM kills.
      properties:
        at:
          description: when it happened, UTC epoch ms; with span_ms, the latest possible moment
          maximum: 9007199254740992
          minimum: 0
          type: integer
        number:
          default: 1
          description: how many processes were killed
          maximum: 9007199254740992
          minimum: 0
          type: integer
        limit:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the memory limit, MiB; the parent's, if that was the cause
        cause:
          description: 'whose limit caused it; absent: not known'
          allOf:
          - $ref: '#/components/schemas/OomCause'
        likely:
          type: boolean
          description: 'true: it is likely, but not proven'
        id:
          maxLength: 256
          minLength: 1
          type: string
          description: the oom_id that the agent has given it
        span_ms:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'it happened up to this long before at; absent: at is exact'
        in_outage:
          type: boolean
          description: 'true: it hit a watched container while no agent ran'
      required:
      - at
      type: object
    Outage:
      description: A time in which a component did not work.
      properties:
        id:
          maxLength: 256
          minLength: 1
          type: string
          description: unique id, chosen by the sender
        since:
          description: when it began, UTC epoch ms
          maximum: 9007199254740992
          minimum: 0
          type: integer
        until:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'when it ended, UTC epoch ms; absent: it has not'
        cause:
          description: 'why it did not work; absent: not known'
          allOf:
          - $ref: '#/components/schemas/OutageCause'
        may_be_shorter:
          type: boolean
          description: 'true: it began at some time between since and until'
      required:
      - id
      - since
      type: object
    OutageCause:
      description: Why a component was away.
      enum:
      - STOPPED
      - KILLED
      - REBOOT
      - DISCONNECTED
      type: string
    Overall:
      description: What a workload has needed with its present image, in all modes of the vehicle.
      properties:
        image_id:
          default: ''
          maxLength: 256
          type: string
          description: full id of its image
        image_name:
          maxLength: 512
          type: string
          description: 'name of its image, such as localhost/nav:1; absent: not known'
        observed_s:
          description: how long it was observed, seconds
          maximum: 9007199254740992
          minimum: 0
          type: integer
        recommended:
          description: the limits that cover every mode
          allOf:
          - $ref: '#/components/schemas/Limits'
        needed:
          description: the lowest limits that would have been enough, without a margin
          allOf:
          - $ref: '#/components/schemas/Limits'
        oom_kills:
          default: 0
          description: at its own memory limit, in the last two days of each mode
          maximum: 9007199254740992
          minimum: 0
          type: integer
        leaks:
          default: false
          description: whether its memory is likely a leak
          type: boolean
        doubts:
          items:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          maxItems: 32
          type: array
          description: 'why it may need more: cpu_at_least, cpu_hidden, memory_at_least, memory_rising, peak_not_seen,
            start_not_seen; later releases may add others; absent: not known'
        typical:
          description: 'what was enough for half of the time; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Amount'
        range:
          description: 'absent: piriscale does not raise it, or `typical` is not known'
          allOf:
          - $ref: '#/components/schemas/Range'
        message:
          maxLength: 4096
          type: string
          description: 'why, for the hardest modes; absent: not known'
      required:
      - observed_s
      - recommended
      - needed
      type: object
    OwnPolicy:
      description: The scaling settings in a container's labels. The configuration overrides them.
      properties:
        enabled:
          type: boolean
          description: 'false: it is neither scaled nor corrected'
        latency_ms:
          minimum: 0
          type: number
          description: it is degraded above this latency, ms
        cpu_min:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: a policy raises to at least this, millicores
        cpu_max:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the maximum for any scaling, millicores
        memory_min:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: a policy raises to at least this, MiB
        memory_max:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the maximum for any scaling, MiB
        factor:
          maximum: 100
          minimum: 1
          type: number
          description: a limit grows by this
        priority:
          maximum: 100
          minimum: 0
          type: integer
          description: a higher priority gets capacity first
        lend:
          type: boolean
          description: 'true: it lends its unused capacity to others on its node'
        startup_cpu:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: CPU limit while it starts, millicores
        startup_s:
          maximum: 86400
          minimum: 0
          type: number
          description: 'longest time with startup_cpu, seconds; absent: 30'
        reclaim:
          type: boolean
          description: 'false: it keeps its extra when others need it'
        observe:
          type: boolean
          description: 'true: decisions about it are only sent as dry runs'
        fps_min:
          minimum: 0
          type: number
          description: it is degraded below this many frames per second
        throughput_min:
          minimum: 0
          type: number
          description: it is degraded below this throughput, per second
        probe:
          maxLength: 4096
          type: string
          description: :PORT/PATH, redacted; its response time is the latency
        prometheus:
          maxLength: 4096
          type: string
          description: :PORT/PATH of its Prometheus endpoint, redacted
        metric:
          maxLength: 4096
          type: string
          description: the metric to read at the Prometheus endpoint
        name:
          maxLength: 4096
          type: string
          description: the workload's name across deployments
        container:
          maxLength: 4096
          type: string
          description: the member of its pod or model that the labels mean
        depends_on:
          items:
            maxLength: 4096
            type: string
          type: array
          description: the workloads that it calls, or patterns
        scale_unit:
          type: boolean
          description: 'true: the limits of its systemd unit are scaled too'
        workload_class:
          description: the label piriscale.class
          allOf:
          - $ref: '#/components/schemas/WorkloadClass'
        preallocate:
          description: 'true, cpu or memory: these limits are raised before they are needed'
          anyOf:
          - type: boolean
          - enum:
            - cpu
            - memory
            type: string
        instant:
          type: boolean
          description: 'false: only the ordinary chain raises its limits'
        raise_on:
          description: 'throttling: it gets more CPU before it misses a threshold'
          allOf:
          - $ref: '#/components/schemas/RaiseOn'
        from_model:
          type: boolean
          description: 'true: the labels of its Pullpiri model are included'
        unreadable:
          additionalProperties:
            maxLength: 4096
            type: string
          type: object
          description: labels that cannot be read, and why
        warnings:
          additionalProperties:
            maxLength: 4096
            type: string
          type: object
          description: labels that are read, but probably mean something else than their writer meant
      type: object
    Parent:
      description: A cgroup with limits above containers, such as their pod. Its members share these limits.
      properties:
        id:
          description: its path; the same for all members
          maxLength: 256
          type: string
        limits:
          description: limits in force
          allOf:
          - $ref: '#/components/schemas/Limits'
      required:
      - id
      - limits
      type: object
    PauseInForce:
      description: A pause, or a resume that makes an exception from an earlier pause.
      properties:
        paused:
          type: boolean
          description: 'true: pause; false: resume'
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'absent: all nodes'
        workload:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'absent: all workloads'
      required:
      - paused
      type: object
    PeakAnnouncement:
      description: What an application will use from now on, in total. It needs `cpu`, `memory` or both. It replaces
        the workload's earlier announcement. Repeat it until its answer comes. An unknown field is refused.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        cpu:
          maximum: 8192000
          minimum: 10
          type: integer
          description: the CPU that it will use, millicores; the limit gets a margin above that
        memory:
          maximum: 16777216
          minimum: 6
          type: integer
          description: the memory that it will use, MiB; the limit gets a margin above that
        for_s:
          description: for how long from its arrival, seconds
          exclusiveMinimum: 0
          maximum: 600
          type: number
      type: object
      required:
      - for_s
    PeakReply:
      description: The answer to an announcement. It comes when the limits are in force, or when no more can be had.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          description: the name under which the peak was announced
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
        in_reply_to:
          maxLength: 256
          minLength: 1
          type: string
          description: 'the id of the announcement; absent: it had none'
        granted:
          description: whether the limits in force cover all that was announced
          type: boolean
        reason:
          description: why it was not granted
          allOf:
          - $ref: '#/components/schemas/Reason'
        message:
          default: ''
          maxLength: 4096
          type: string
          description: the cause in words, if it was not granted
        limits:
          description: 'the limits in force; absent: the announcement was not taken'
          allOf:
          - $ref: '#/components/schemas/Limits'
      type: object
      required:
      - granted
    PerfDegraded:
      description: A workload performs worse than its thresholds allow.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        event_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the performance event it belongs to
        episode_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the same from the first sign of degradation until recovery
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        indicators:
          default: []
          items:
            $ref: '#/components/schemas/Indicator'
          maxItems: 64
          type: array
          description: the relevant metrics, each with its threshold
        usage:
          description: 'what the container uses; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Amount'
        limits:
          description: 'limits in force as last sampled; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Limits'
        strain:
          description: 'signs of shortage in the window; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Strain'
        node_cpu_percent:
          minimum: 0
          type: number
          description: 'CPU in use on those processors of its node that it runs on, %; absent: not known'
        waits_for_peers:
          type: boolean
          description: 'true: it waits for a processor, but more weight would only make other services wait'
        trends:
          items:
            $ref: '#/components/schemas/Trend'
          maxItems: 64
          type: array
          description: 'the trends of the application''s metrics in the episode; absent: not known'
        status:
          const: DEGRADED
          default: DEGRADED
          type: string
          description: always this value
        starting:
          type: boolean
          description: 'true: it has just started, and has not answered its source'
      type: object
      required:
      - event_id
      - episode_id
      - node
      - workload_id
    PerfEffect:
      description: Whether a scaling helped. All raises of an episode get the same verdict. A later one replaces it.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        event_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the performance event it belongs to
        episode_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the same from the first sign of degradation until recovery
        action_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the scaling it belongs to, the same through the whole chain
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        metric:
          maxLength: 128
          minLength: 1
          type: string
          description: latency_ms, throughput, fps, a name in `values`, cpu_percent, throttled_percent, memory_percent
            or piriscale.held_back_percent
        before:
          description: the worst median that led to a raise
          type: number
        after:
          description: the median when the episode was judged
          type: number
        threshold:
          type: number
          description: the metric's threshold
        helped:
          description: the metric became better beyond its noise, and the earlier limit was too low
          type: boolean
        message:
          default: ''
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
        verdict:
          description: 'what the raises did; absent: only `helped` is known'
          allOf:
          - $ref: '#/components/schemas/RaiseVerdict'
        doubt:
          maxLength: 4096
          type: string
          description: the reason for CANNOT_TELL, in words
        oom_limit:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'the memory limit of an OOM kill in the episode, MiB; HELPED: the usage has passed it'
        from_kernel:
          type: boolean
          description: 'true: the kernel measures this metric of a service'
      type: object
      required:
      - event_id
      - episode_id
      - action_id
      - node
      - workload_id
      - metric
      - before
      - after
      - helped
    PerfOutcome:
      description: The outcome of a performance event. Each event has exactly one, which may be repeated.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        event_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the performance event it belongs to
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        action_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the scaling it belongs to, the same through the whole chain
        outcome:
          description: how it ended
          allOf:
          - $ref: '#/components/schemas/EventOutcome'
        reason:
          description: why, in one word
          allOf:
          - $ref: '#/components/schemas/Reason'
        message:
          default: ''
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
        diagnoses:
          items:
            $ref: '#/components/schemas/Diagnosis'
          maxItems: 16
          type: array
          description: what held the workload back, the decisive one first
        shortage:
          description: 'with COOLDOWN or EXPIRED: what its node lacks'
          allOf:
          - $ref: '#/components/schemas/Reason'
        observed:
          type: boolean
          description: 'true, with PAUSED: the workload is only observed'
      type: object
      required:
      - event_id
      - node
      - workload_id
      - outcome
    PerfRecovered:
      description: A degraded workload performs well again.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        event_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the performance event it belongs to
        episode_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the same from the first sign of degradation until recovery
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        indicators:
          default: []
          items:
            $ref: '#/components/schemas/Indicator'
          maxItems: 64
          type: array
          description: the relevant metrics, each with its threshold
        usage:
          description: 'what the container uses; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Amount'
        limits:
          description: 'limits in force as last sampled; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Limits'
        strain:
          description: 'signs of shortage in the window; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Strain'
        node_cpu_percent:
          minimum: 0
          type: number
          description: 'CPU in use on those processors of its node that it runs on, %; absent: not known'
        waits_for_peers:
          type: boolean
          description: 'true: it waits for a processor, but more weight would only make other services wait'
        trends:
          items:
            $ref: '#/components/schemas/Trend'
          maxItems: 64
          type: array
          description: 'the trends of the application''s metrics in the episode; absent: not known'
        status:
          const: RECOVERED
          default: RECOVERED
          type: string
          description: always this value
        lasted_ms:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: time from the first sign to this recovery
        relief_ms:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: time from the first sign to the next good sample
        ending:
          description: 'how the episode ended; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Ending'
        sporadic:
          type: boolean
          description: 'true: only single samples were late, each after throttling'
      type: object
      required:
      - event_id
      - episode_id
      - node
      - workload_id
    PerfState:
      description: An ongoing episode of degradation, retained for later subscribers. It is deleted when the episode
        ends.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        episode_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the same from the first sign of degradation until recovery
        since:
          description: when the first sign came, UTC epoch ms
          maximum: 9007199254740992
          minimum: 0
          type: integer
        indicators:
          default: []
          items:
            $ref: '#/components/schemas/Indicator'
          maxItems: 64
          type: array
          description: the relevant metrics, each with its threshold
        message:
          default: ''
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
        ending:
          description: set just before the deletion, if no event reports the end
          allOf:
          - $ref: '#/components/schemas/Ending'
        reason:
          description: from the last outcome, as are the next three fields
          allOf:
          - $ref: '#/components/schemas/Reason'
        outcome_message:
          maxLength: 4096
          type: string
          description: 'absent: there is no outcome yet, or it is not known'
        shortage:
          description: 'with COOLDOWN or EXPIRED: what its node lacks'
          allOf:
          - $ref: '#/components/schemas/Reason'
        observed:
          type: boolean
          description: 'true, with PAUSED: the workload is only observed'
        sporadic:
          type: boolean
          description: 'true: only single samples are late, or a kill is likely'
      type: object
      required:
      - episode_id
      - since
    Permit:
      description: The part of a request that ResourceManager grants, and the capacity within which the agent must stay.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        overflow:
          type: string
          description: 'only if the message would exceed 128 KiB: a map in the message''s own format, compressed with
            zlib, in base64; its lists and maps continue those of the message, and its other values replace them'
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        boot_id:
          description: the boot of the agent for which it is valid
          maximum: 9007199254740992
          minimum: 0
          type: integer
        generation:
          description: grows with each change; a renewal keeps it
          maximum: 9007199254740992
          minimum: 0
          type: integer
        valid_ms:
          description: it expires this long after its arrival, unless the control plane is away
          maximum: 3600000
          minimum: 0
          type: integer
        seq:
          description: the agent's newest snapshot that `ceiling` takes into account
          maximum: 9007199254740992
          minimum: 0
          type: integer
        ceiling:
          description: the sum of the running containers' limits that no instant raise exceeds
          allOf:
          - $ref: '#/components/schemas/Amount'
        grantable:
          description: the same bound for an ordinary raise that an instant one has overtaken
          allOf:
          - $ref: '#/components/schemas/Amount'
        borrowers:
          default: {}
          description: background jobs whose CPU limit counts only up to these millicores
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              maximum: 9007199254740992
              minimum: 0
              type: integer
          type: object
        workloads:
          default: []
          description: each workload with its bounds
          items:
            $ref: '#/components/schemas/InstantBounds'
          maxItems: 500
          type: array
        owed:
          maxProperties: 500
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/Limits'
          type: object
          description: limits that workloads are about to get; nobody else gets that room
        starts:
          description: 'absent: only the named containers are permitted'
          allOf:
          - $ref: '#/components/schemas/StartTerms'
        protection:
          description: 'absent: only CPU weights protect the services'
          allOf:
          - $ref: '#/components/schemas/Protection'
        pinned:
          maxProperties: 500
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              items:
                pattern: ^[A-Za-z0-9._-]{1,128}$
                type: string
              maxItems: 16
              type: array
          type: object
          description: the pinned containers whose unused baselines block no raise in their sets of CPUs, each with the
            neighbours whose usage does not block its own raise either
        kept_for_host:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the MiB of `grantable` that no automatic raise takes
        for_peaks:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the MiB of `ceiling` that only a memory peak takes
        for_queues:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the millicores above `ceiling` that a late service may use
        host_margin:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'MiB that stay available on the machine if all limits are filled; absent: not checked'
        held:
          maxProperties: 200
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/Amount'
          type: object
          description: what `ceiling` leaves for containers that do not run
        for_unlimited:
          description: what `ceiling` leaves for containers without a limit
          allOf:
          - $ref: '#/components/schemas/Amount'
        unlimited:
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/Limits'
          type: object
          description: limits of the whole node, which count as none
        has_real_time:
          type: boolean
          description: 'true: `for_unlimited` covers real-time threads too'
        sets:
          items:
            $ref: '#/components/schemas/ProcessorSet'
          maxItems: 64
          type: array
          description: the sets of CPUs that are smaller than the node, the smallest first
      type: object
      required:
      - boot_id
      - generation
      - valid_ms
      - seq
      - ceiling
      - grantable
    PermitRequest:
      description: The workloads that may be raised instantly. It is repeated, and each repetition renews the permit.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        overflow:
          type: string
          description: 'only if the message would exceed 128 KiB: a map in the message''s own format, compressed with
            zlib, in base64; its lists and maps continue those of the message, and its other values replace them'
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workloads:
          default: []
          description: each workload with its bounds
          items:
            $ref: '#/components/schemas/InstantBounds'
          maxItems: 500
          type: array
        owed:
          maxProperties: 500
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/Limits'
          type: object
          description: limits that workloads are about to get; nobody else gets that room
        starts:
          description: 'absent: only the named containers are permitted'
          allOf:
          - $ref: '#/components/schemas/StartTerms'
        protection:
          description: 'absent: only CPU weights protect the services'
          allOf:
          - $ref: '#/components/schemas/Protection'
        pinned:
          maxProperties: 500
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              items:
                pattern: ^[A-Za-z0-9._-]{1,128}$
                type: string
              maxItems: 16
              type: array
          type: object
          description: the pinned containers whose unused baselines block no raise in their sets of CPUs, each with the
            neighbours whose usage does not block its own raise either
      type: object
    PermitStatus:
      description: The part of its permit that an agent applies now. It is sent for each permit, and after each change.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        overflow:
          type: string
          description: 'only if the message would exceed 128 KiB: a map in the message''s own format, compressed with
            zlib, in base64; its lists and maps continue those of the message, and its other values replace them'
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        boot_id:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: which run of the agent or component; grows with each start
        generation:
          description: the generation of the newest permit that the agent has accepted
          maximum: 9007199254740992
          minimum: 0
          type: integer
        workloads:
          default: []
          description: the containers that are watched; empty after expiry
          items:
            $ref: '#/components/schemas/InstantBounds'
          maxItems: 500
          type: array
        unwatched:
          default: {}
          description: permitted workloads with a limit that the agent cannot raise by itself, and why
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              maxLength: 4096
              type: string
          type: object
        proposing:
          maxProperties: 500
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/Limits'
          type: object
          description: the limits up to which the agent only proposes raises
        proposals:
          items:
            $ref: '#/components/schemas/Proposal'
          maxItems: 50
          type: array
          description: 'the changes that it asks PolicyManager for; absent: none'
        covers_starts:
          type: boolean
          description: 'true: it also applies to runs that begin later'
        expired:
          default: false
          description: the permit was not renewed in time
          type: boolean
        problem:
          maxLength: 4096
          type: string
          description: 'why the watcher does not work; absent: it does'
        refusals:
          items:
            $ref: '#/components/schemas/InstantRefusal'
          maxItems: 50
          type: array
          description: 'the raises that it could not make in full during the last 10 s; absent: it does not say'
        earlier_refusals:
          items:
            $ref: '#/components/schemas/InstantRefusal'
          maxItems: 50
          type: array
          description: the refusals of CPU that have left `refusals` in the last 50 s
        blocked:
          items:
            $ref: '#/components/schemas/InstantRefusal'
          maxItems: 50
          type: array
          description: 'the limits that it could not raise at all; absent: none'
        more_blocked:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: how many further ones `blocked` has no room for
        brake:
          type: boolean
          description: 'whether its memory brake is switched on; absent: its containers can have none'
      type: object
      required:
      - boot_id
      - generation
    Phase:
      description: The step that a scaling action has reached.
      enum:
      - accepted
      - waiting
      - validating
      - recording
      - updating
      - confirming
      - done
      type: string
    ProcessorSet:
      description: Some CPUs of a node. The containers that can run on no others share them.
      properties:
        processors:
          description: their numbers, such as "4-7"
          maxLength: 1024
          type: string
        usable:
          description: the millicores that these containers can really use together
          maximum: 9007199254740992
          minimum: 0
          type: integer
        allocatable:
          description: the millicores that their limits may add up to
          maximum: 9007199254740992
          minimum: 0
          type: integer
        allocated:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the millicores that their limits take; absent in a permit
        pinned:
          items:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          maxItems: 16
          type: array
          description: the first workloads that are pinned to exactly these CPUs
      required:
      - processors
      - usable
      - allocatable
      type: object
    Processors:
      description: The online CPUs of a node.
      properties:
        shared:
          description: those on which the host runs, and each container that is not pinned
          maxLength: 1024
          type: string
        isolated:
          maxLength: 1024
          type: string
          description: the others; they are part of the node's total once a container was pinned to them
      required:
      - shared
      type: object
    Proposal:
      description: A change that the agent has decided on, but leaves to an action. It is valid while the limit is `before`.
      properties:
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        runtime_id:
          maxLength: 256
          type: string
          description: full container id
        limit:
          description: the limit that should change
          enum:
          - cpu_limit
          - memory_limit
          type: string
        before:
          description: the limit in force, in millicores or MiB
          maximum: 9007199254740992
          minimum: 0
          type: integer
        after:
          description: 'the proposed limit; equal to `before`: there is no room for its need'
          maximum: 9007199254740992
          minimum: 0
          type: integer
        purpose:
          description: what the change is for
          allOf:
          - $ref: '#/components/schemas/Purpose'
        for_workload:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'with ROOM: who gets the capacity; with RETURN: who may need it'
      required:
      - workload_id
      - runtime_id
      - limit
      - before
      - after
      - purpose
      type: object
    Protection:
      description: The services that the agent protects. While they wait for processors, it lowers the CPU of lower ranks.
      properties:
        priorities:
          description: each service with its priority
          maxProperties: 500
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              maximum: 9007199254740992
              minimum: 0
              type: integer
          type: object
        usable_cpu:
          description: the millicores that the node's containers can really use together
          maximum: 9007199254740992
          minimum: 0
          type: integer
        pressure_percent:
          description: the CPU pressure at which lower ranks are lowered; background jobs go earlier
          exclusiveMinimum: 0
          maximum: 100
          type: number
      required:
      - priorities
      - usable_cpu
      - pressure_percent
      type: object
    PullpiriPolicy:
      description: A Policy by which Pullpiri removes a package when the CPU usage of its node exceeds a threshold.
      properties:
        name:
          description: the name of the Policy
          maxLength: 4096
          type: string
        workload_id:
          description: a container of that package
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
        cpu_percent:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'the threshold; absent: no listed file shows this Policy'
      required:
      - name
      - workload_id
      type: object
    Purpose:
      description: Why the agent proposes to change a limit.
      enum:
      - SHORTAGE
      - NEED
      - ROOM
      - RETURN
      - REST
      - LOAN
      type: string
    RaiseOn:
      description: When a service that has a threshold on its own metric gets more CPU.
      enum:
      - lateness
      - throttling
      type: string
    RaiseVerdict:
      description: The verdict on the raises of an episode.
      enum:
      - HELPED
      - DID_NOT_HELP
      - NEEDLESS
      - CANNOT_TELL
      type: string
    Range:
      description: The range of good baselines for a workload that piriscale raises. The size of its node decides within
        it.
      properties:
        lowest:
          description: what it needs most of the time, and what a raise would be too slow for
          allOf:
          - $ref: '#/components/schemas/Limits'
        ample:
          description: its baselines on a node that has room
          allOf:
          - $ref: '#/components/schemas/Limits'
        maximum:
          description: 'the advised maxima; absent: only the node bounds that limit'
          allOf:
          - $ref: '#/components/schemas/Limits'
        priority:
          description: a higher one gets the spare room of its node first
          maximum: 9007199254740992
          minimum: 0
          type: integer
        in_policy:
          default: []
          description: the limits whose maximum must change in a policy, which overrides a label
          items:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          maxItems: 8
          type: array
      required:
      - lowest
      - ample
      - maximum
      - priority
      type: object
    Reached:
      description: A limit that piriscale does not scale, and that the container has reached or nearly reached.
      properties:
        limit:
          description: 'which limit: shm, pids, open_files'
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
        size:
          description: its value; MiB for shm
          maximum: 9007199254740992
          minimum: 0
          type: integer
        used:
          description: the highest usage that was seen
          maximum: 9007199254740992
          minimum: 0
          type: integer
        unit:
          maxLength: 256
          type: string
          description: 'the systemd unit that has this limit; absent: the container has it'
      required:
      - limit
      - size
      - used
      type: object
    Reason:
      description: Why something was refused, failed or not done. The `message` next to it has the numbers.
      enum:
      - INSUFFICIENT_CPU
      - INSUFFICIENT_MEMORY
      - INFEASIBLE
      - INVALID_TARGET
      - UNSUPPORTED
      - UNKNOWN_NODE
      - UNKNOWN_WORKLOAD
      - NOT_RUNNING
      - BELOW_USAGE
      - PARENT_LIMIT
      - RUNTIME_ERROR
      - RUNTIME_TIMEOUT
      - VERIFY_FAILED
      - PARTIAL
      - NODE_UNAVAILABLE
      - QUERY_FAILED
      - STORAGE_ERROR
      - SUPERSEDED
      - ID_REUSED
      - EXPIRED
      - OVERLOADED
      - COOLDOWN
      - AT_MAXIMUM
      - NO_BOTTLENECK
      - NO_EFFECT
      - UNLIMITED
      - NO_DATA
      - CONTESTED
      - PAUSED
      - FORBIDDEN
      type: string
    Recommendation:
      description: The limits that carry a container's peaks without a raise, from its use in the present mode. `piriscale
        recommend --fixed` prints them. Its advice for a whole node rests on `overall` and on the moments. Deleting the
        topic makes PolicyManager begin anew. It confirms that with a message without recommended limits.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        name:
          maxLength: 4096
          type: string
          description: 'its name across deployments; absent: workload_id'
        observed_s:
          description: how long it was observed, seconds
          maximum: 9007199254740992
          minimum: 0
          type: integer
        current:
          description: its present baseline
          allOf:
          - $ref: '#/components/schemas/Limits'
        recommended:
          description: the limits to create it with, if it is to need no raise
          allOf:
          - $ref: '#/components/schemas/Limits'
        message:
          default: ''
          description: why, and whether there is too little data
          maxLength: 4096
          type: string
        deployment:
          description: 'what created it; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Deployment'
        memory_max:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: its present maximum, MiB, if it needs the label memory-max to keep that with these limits
        cpu_max:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: its present maximum, millicores, if `max_factor` would lower that with these limits
        labels_are_anothers:
          type: boolean
          description: 'true: piriscale.container gives the labels of its pod or model to another member'
        overall:
          description: what the advice for a fleet rests on
          allOf:
          - $ref: '#/components/schemas/Overall'
      type: object
      required:
      - observed_s
      - current
      - recommended
    Reconcile:
      description: Restore a desired state. It is repeated until a report for that generation arrives.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        action_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the scaling it belongs to, the same through the whole chain
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        desired:
          description: all limits that the workload should have
          allOf:
          - $ref: '#/components/schemas/Limits'
        generation:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: number of the desired state; grows with each recorded one
        attempt:
          maximum: 1000000
          minimum: 1
          type: integer
          description: grows with each retry after a failure; a repeat after silence keeps it
        boot_id:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: which run of the agent or component; grows with each start
        runtime_id:
          type: string
          description: full container id
        cause:
          description: why it is needed
          allOf:
          - $ref: '#/components/schemas/ReconcileCause'
        actual:
          description: 'the limits that were found in force; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Limits'
        unlimited:
          items:
            type: string
          type: array
          description: 'names in `desired` whose value stands for no limit; absent: none'
        requests:
          maxProperties: 8
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/RequestNote'
          type: object
          description: the limits that are only requested for a while
        instant_from:
          description: 'set if it records instant changes: the values that these limits had before'
          allOf:
          - $ref: '#/components/schemas/Limits'
      type: object
      required:
      - action_id
      - node
      - workload_id
      - desired
      - generation
      - attempt
      - boot_id
      - runtime_id
      - cause
    ReconcileCause:
      description: Why ResourceManager restores a desired state.
      enum:
      - UPDATE
      - PERIODIC
      - AGENT_START
      - CONTAINER_START
      - ROLLBACK
      - STARTUP
      type: string
    RejectReason:
      description: Why a message could not be used.
      enum:
      - too_large
      - undecodable
      - invalid
      - contradiction
      - unknown_topic
      - handler_failed
      - forbidden
      type: string
    RequestNote:
      description: What an agent notes on a container about a requested limit, in case ResourceManager loses its ledger.
      properties:
        floor:
          description: the request
          allOf:
          - $ref: '#/components/schemas/Floor'
        baseline:
          description: the value to which the limit returns
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        manual:
          type: boolean
          description: 'true: a manual action has set that baseline'
      required:
      - floor
      - baseline
      type: object
    ResourceState:
      description: The desired and actual state of one container. An unmanaged container is UNKNOWN with generation 0.
        A container that is stopped (NOT_RUNNING) or gone (UNKNOWN_WORKLOAD) is UNKNOWN, and has no `actual`. It keeps
        its `desired` limits and its capacity. `message` says for how long.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        desired:
          description: all limits that the workload should have
          allOf:
          - $ref: '#/components/schemas/Limits'
        actual:
          description: 'limits that the kernel enforces; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Limits'
        sync_state:
          description: how desired and actual relate
          allOf:
          - $ref: '#/components/schemas/SyncState'
        generation:
          default: 0
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: number of the desired state; grows with each recorded one
        reason:
          description: why, in one word
          allOf:
          - $ref: '#/components/schemas/Reason'
        message:
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
        last_failure:
          description: its last failed action
          allOf:
          - $ref: '#/components/schemas/LastFailure'
        since:
          default: 0
          description: when sync_state was entered, UTC epoch ms
          maximum: 9007199254740992
          minimum: 0
          type: integer
        revision:
          default: 0
          description: grows with each change
          maximum: 9007199254740992
          minimum: 0
          type: integer
        policy:
          description: 'the scaling settings in its labels; absent: none'
          allOf:
          - $ref: '#/components/schemas/OwnPolicy'
        exit_code:
          type: integer
          description: 'how it ended; absent: it runs, or that is not known'
        oom_killed:
          type: boolean
          description: whether it ended for lack of memory; if so, it can be scaled for its next start
        cpu_baseline:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'set while a background job may borrow: no more CPU is allocated to it, millicores'
        instant:
          description: the desired limits whose last change was an instant one
          allOf:
          - $ref: '#/components/schemas/Limits'
        not_borrowing:
          maxLength: 4096
          type: string
          description: why a background job may not borrow
        removed:
          description: 'the CPU and memory limits that another program has removed, as they were; absent: none'
          allOf:
          - $ref: '#/components/schemas/Limits'
        baselines:
          maxProperties: 16
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/Baseline'
          type: object
          description: the owner's CPU limit, memory limit and weight, by name; a missing one is not known or unset
        floors:
          maxProperties: 16
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/Floor'
          type: object
          description: what actions with `for_s` have asked for, by the limit's name
        created_with:
          description: the limits that it was created with, if it has others or any is desired, and if known
          allOf:
          - $ref: '#/components/schemas/Limits'
      type: object
      required:
      - sync_state
    Restarts:
      description: 'A restart loop: the container has restarted at least three times in a row, and its present run is
        young.'
      properties:
        number:
          description: restarts in a row
          maximum: 9007199254740992
          minimum: 0
          type: integer
        run_ms:
          description: the time between the last two
          maximum: 9007199254740992
          minimum: 0
          type: integer
        exit_code:
          type: integer
          description: 'how its last run ended; absent: not known'
      required:
      - number
      - run_ms
      type: object
    Rising:
      description: Memory usage that is still rising steadily. It is too early to tell a leak from a warm-up.
      properties:
        mib_per_s:
          description: the sustained growth, MiB per second
          minimum: 0
          type: number
        killed:
          type: boolean
          description: 'true: an OOM kill has ended the growth'
        held_back:
          type: boolean
          description: 'true: it is a service that was short of CPU meanwhile'
      required:
      - mib_per_s
      type: object
    Rule:
      description: The reasons for which the scheduler changes a limit, or does not. Its README lists the step of each.
      enum:
      - MEMORY_PEAK
      - START_LIMIT
      - MEMORY_RETURN
      - EARLY_RETURN
      - STARTUP_WORK
      - CPU_SHORTAGE
      - CPU_WAITING
      - CPU_RETURN
      - NEED
      - NODE_OVERDRAWN
      - PARENT_OVERDRAWN
      - TARGET
      - LOAN
      - LOAN_RETURN
      type: string
    RuntimeStatus:
      description: The limits in force on one container (ResourceRuntimeStatus).
      properties:
        cpu_limit:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'millicores; absent: unlimited'
        memory_limit:
          description: 'MiB; absent: unlimited'
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        runtime_id:
          default: ''
          type: string
          description: full container id
      type: object
    ScalingAction:
      description: Change the limits of a running container (ResourceScalingAction). The sender repeats it until the
        final status for its `action_id` arrives.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        action_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the scaling it belongs to, the same through the whole chain
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        current:
          description: the limits that the sender saw; only for information
          allOf:
          - $ref: '#/components/schemas/Limits'
        target:
          description: the requested limits; absent limits stay as they are
          allOf:
          - $ref: '#/components/schemas/Limits'
        for_s:
          exclusiveMinimum: 0
          maximum: 86400
          type: number
          description: 'at least `target` for so many seconds, only of CPU and memory; absent: a new baseline'
        base_generation:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: refuse unless this is the present generation
        dry_run:
          default: false
          description: only say what would happen
          type: boolean
        on_shortage:
          default: reject
          description: what to do when capacity is short
          allOf:
          - $ref: '#/components/schemas/OnShortage'
        wait_s:
          default: 60.0
          description: longest wait for capacity with on_shortage=wait, seconds
          maximum: 86400
          minimum: 0
          type: number
        keeps_room:
          default: false
          description: keep freed capacity for it for 10 s while it waits; set if others free some
          type: boolean
        priority:
          maximum: 100
          minimum: 0
          type: integer
          description: 'a higher priority gets capacity first; absent: 50'
        cause:
          default:
            type: EXTERNAL
            event_id: null
            for_workload: null
            message: null
            preallocation: null
            instant_from: null
          description: who or what asked for it
          allOf:
          - $ref: '#/components/schemas/Cause'
      type: object
      required:
      - action_id
      - node
      - workload_id
      - target
    ScalingControl:
      description: Pause or resume automatic scaling, everywhere or for one node or workload. Manual actions still run.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        paused:
          type: boolean
          description: 'true: pause; false: resume'
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'only on this node; absent: on all'
        workload:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'only this workload; absent: all'
      type: object
      required:
      - paused
    ScalingStatus:
      description: The progress of an action. Only the final status has an `outcome`.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        action_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the scaling it belongs to, the same through the whole chain
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        state:
          description: PENDING, RUNNING, then one final SUCCEEDED or FAILED
          allOf:
          - $ref: '#/components/schemas/TaskState'
        phase:
          description: the step it is in
          allOf:
          - $ref: '#/components/schemas/Phase'
        outcome:
          description: how it ended; in the final status only
          allOf:
          - $ref: '#/components/schemas/ActionOutcome'
        reason:
          description: why, in one word
          allOf:
          - $ref: '#/components/schemas/Reason'
        message:
          default: ''
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
        target:
          description: what the action asks for
          allOf:
          - $ref: '#/components/schemas/Limits'
        for_s:
          exclusiveMinimum: 0
          maximum: 86400
          type: number
          description: 'for how long it asks for that, seconds; absent: for good'
        desired:
          description: all limits that the workload should have
          allOf:
          - $ref: '#/components/schemas/Limits'
        actual:
          description: 'limits that the kernel enforces; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Limits'
        generation:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: number of the desired state; grows with each recorded one
        dry_run:
          default: false
          type: boolean
          description: nothing is changed or reserved; the status says what would happen
        cause:
          default:
            type: EXTERNAL
            event_id: null
            for_workload: null
            message: null
            preallocation: null
            instant_from: null
          description: who or what asked for it
          allOf:
          - $ref: '#/components/schemas/Cause'
        asked_by:
          maxLength: 4096
          type: string
          description: the sender's identity, if the broker verifies it
        timings_ms:
          additionalProperties:
            type: number
          description: time spent in each phase, ms
          propertyNames:
            $ref: '#/components/schemas/Phase'
          type: object
        shortage:
          description: 'with EXPIRED: the capacity that it waited for in vain'
          allOf:
          - $ref: '#/components/schemas/Reason'
      type: object
      required:
      - action_id
      - node
      - workload_id
      - state
      - phase
    SecretEndpoint:
      description: A label whose URL may hold a secret.
      properties:
        runtime_id:
          description: the container that has the label
          maxLength: 256
          type: string
        kind:
          description: the label, after `piriscale.`
          enum:
          - probe
          - prometheus
          type: string
        endpoint:
          description: its whole value
          maxLength: 4096
          type: string
      required:
      - runtime_id
      - kind
      - endpoint
      type: object
    SignedAction:
      description: A ScalingAction on a topic with its sender's name. Access rules let only that sender publish there.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        action_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the scaling it belongs to, the same through the whole chain
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        current:
          description: the limits that the sender saw; only for information
          allOf:
          - $ref: '#/components/schemas/Limits'
        target:
          description: the requested limits; absent limits stay as they are
          allOf:
          - $ref: '#/components/schemas/Limits'
        for_s:
          exclusiveMinimum: 0
          maximum: 86400
          type: number
          description: 'at least `target` for so many seconds, only of CPU and memory; absent: a new baseline'
        base_generation:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: refuse unless this is the present generation
        dry_run:
          default: false
          description: only say what would happen
          type: boolean
        on_shortage:
          default: reject
          description: what to do when capacity is short
          allOf:
          - $ref: '#/components/schemas/OnShortage'
        wait_s:
          default: 60.0
          description: longest wait for capacity with on_shortage=wait, seconds
          maximum: 86400
          minimum: 0
          type: number
        keeps_room:
          default: false
          description: keep freed capacity for it for 10 s while it waits; set if others free some
          type: boolean
        priority:
          maximum: 100
          minimum: 0
          type: integer
          description: 'a higher priority gets capacity first; absent: 50'
        cause:
          default:
            type: EXTERNAL
            event_id: null
            for_workload: null
            message: null
            preallocation: null
            instant_from: null
          description: who or what asked for it
          allOf:
          - $ref: '#/components/schemas/Cause'
        component:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'first part of the sender''s identity: cli, admin, dashboard or policy_manager'
        instance:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'second part of the sender''s identity: its name, or main'
      type: object
      required:
      - action_id
      - node
      - workload_id
      - target
    SnapshotTrigger:
      description: Why a NodeAgent published its snapshot.
      enum:
      - START
      - PERIODIC
      - UPDATE
      - CONTAINER
      type: string
    SourceSecrets:
      description: The secrets in the labels of a node's running containers. All other messages have `***` in their place.
        It is published only once a label has a secret. Only the node's metrics_adapter may read it.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        endpoints:
          default: []
          description: one for each label
          items:
            $ref: '#/components/schemas/SecretEndpoint'
          maxItems: 256
          type: array
      type: object
    SourceStatus:
      description: One source, with its last value or its error.
      properties:
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        kind:
          description: prometheus, probe, topic or pullpiri
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
        address:
          description: its topic, or its URL with *** in place of what may be secret
          maxLength: 4096
          type: string
        metric:
          description: the name under which its value is published
          maxLength: 4096
          type: string
        reads:
          maxLength: 4096
          type: string
          description: the application's own name of what is read
        unit:
          maxLength: 4096
          type: string
          description: the unit in which the application gives it, or its `scale`
        statistic:
          maxLength: 4096
          type: string
          description: value, rate, ratio, mean, or a percentile such as p95
        value:
          type: number
          description: 'absent: none yet'
        at:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when the value was read, UTC epoch ms
        error:
          maxLength: 4096
          type: string
          description: 'why it gives no value, and the remedy; absent: it works'
        note:
          maxLength: 4096
          type: string
          description: how the value is computed, if that is not what one would expect
        unjudged:
          type: boolean
          description: 'true: it is a duration that the latency threshold ignores'
      required:
      - workload_id
      - kind
      - address
      - metric
      type: object
    Span:
      description: The time within which something has happened, if its moment is not known.
      properties:
        since:
          description: the earliest possible moment, UTC epoch ms
          maximum: 9007199254740992
          minimum: 0
          type: integer
        until:
          description: the latest possible moment, UTC epoch ms
          maximum: 9007199254740992
          minimum: 0
          type: integer
      required:
      - since
      - until
      type: object
    Standing:
      description: What a service's own metric shows. This decides who gives it CPU that is in use, and to whom it gives.
      enum:
      - IN_TIME
      - LATE
      - IN_DOUBT
      type: string
    StartTerms:
      description: The terms on which the agent stores memory bounds, and applies them to runs that no permit names yet.
      properties:
        policy_checksum:
          description: the checksum of PolicyManager's policies; an agent with the same ones applies them to new workloads
          maximum: 9007199254740992
          minimum: 0
          type: integer
        mode:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the vehicle's mode
        pauses:
          default: []
          description: the last that applies counts
          items:
            $ref: '#/components/schemas/NodePause'
          maxItems: 500
          type: array
        excluded:
          default: []
          description: running workloads that were refused memory bounds
          items:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          maxItems: 500
          type: array
      required:
      - policy_checksum
      type: object
    StatusReply:
      description: The limits in force. `boot_id` and `seq` say when they were read from the kernel.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        overflow:
          type: string
          description: 'only if the message would exceed 128 KiB: a map in the message''s own format, compressed with
            zlib, in base64; its lists and maps continue those of the message, and its other values replace them'
        in_reply_to:
          description: id of the request
          maxLength: 256
          minLength: 1
          type: string
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        success:
          type: boolean
          description: whether it was done
        reason:
          description: why, in one word
          allOf:
          - $ref: '#/components/schemas/Reason'
        message:
          default: ''
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
        boot_id:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: which run of the agent or component; grows with each start
        machine:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: id of the agent's machine, in parts joined by '-'; two machines have no part in common
        seq:
          default: 0
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: order of the agent's observations within one boot_id
        uptime_ms:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: for how long the machine has run since its boot, ms
        containers:
          default: []
          items:
            $ref: '#/components/schemas/ContainerReport'
          type: array
          description: one entry for each container
        status:
          description: the limits in force, if one container was asked for
          allOf:
          - $ref: '#/components/schemas/RuntimeStatus'
      type: object
      required:
      - in_reply_to
      - success
      - boot_id
    StatusRequest:
      description: Ask for the limits in force (GetResourceStatus), of one container or of all.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          maxLength: 256
          minLength: 1
          type: string
          description: unique id, chosen by the sender
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'only this one; absent: all'
        boot_id:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the agent's latest boot_id that the sender knows
      type: object
      required:
      - id
    Strain:
      description: Signs that a container's limits are too low. A value that the kernel does not report is absent, not
        0.
      properties:
        cpu_throttled_percent:
          minimum: 0
          type: number
          description: throttled CPU periods, % of the active periods
        cpu_throttled_ms:
          minimum: 0
          type: number
          description: throttled time, summed over its CPUs, ms
        cpu_pressure_percent:
          minimum: 0
          type: number
          description: time in which a task waited for CPU, %
        real_time_cpu:
          minimum: 0
          type: number
          description: 'the CPU usage of real-time threads, which no limit binds, millicores; absent: none seen'
        memory_pressure_percent:
          minimum: 0
          type: number
          description: time in which a task waited for memory, %
        memory_limit_hits:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: how often it reached its memory limit with no page cache left to free
        memory_refaults:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: pages of files that it had to read from disk again
        memory_fill_percent:
          minimum: 0
          type: number
          description: memory with all page cache, % of its limit
        oom_kills:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: processes that were killed for lack of memory
        io_pressure_percent:
          minimum: 0
          type: number
          description: time in which a task waited for a disk, %; only after it has reached its memory limit
      type: object
    SyncState:
      description: How the desired and the actual limits of a workload relate (ResourceSyncState).
      enum:
      - UNKNOWN
      - PENDING
      - APPLYING
      - SYNCHRONIZED
      - DRIFT_DETECTED
      - FAILED
      type: string
    TaskState:
      description: The state of a scaling action. ActionController owns it.
      enum:
      - PENDING
      - RUNNING
      - SUCCEEDED
      - FAILED
      type: string
    Trend:
      description: How an application's metric has moved. This helps to tell the effect of a raise from chance.
      properties:
        metric:
          maxLength: 128
          minLength: 1
          type: string
          description: latency_ms, throughput, fps, a name in `values`, cpu_percent, throttled_percent, memory_percent
            or piriscale.held_back_percent
        noise:
          description: standard deviation of its last samples, without steps and slopes
          minimum: 0
          type: number
        crosses_by_chance:
          default: false
          description: its median is in time, but by less than its noise
          type: boolean
        improving_s:
          description: the longest that it can have been getting better, seconds
          minimum: 0
          type: number
        before_at_limit:
          type: number
          description: its median before the episode, if the workload was saturated then, and yet in time
        slope:
          type: number
          description: 'its recent steady change per second; 0: there is none; absent: too few samples'
        interval_s:
          minimum: 0
          type: number
          description: 'time between two samples; absent: not known'
      required:
      - metric
      - noise
      - improving_s
      type: object
    UnitReport:
      description: The systemd unit that holds one container alone, as a quadlet's does.
      properties:
        name:
          description: such as navigation.service
          maxLength: 256
          type: string
        uid:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'the user whose systemd runs it; absent: the system''s does'
        scaled:
          default: false
          description: whether its limits of CPU and memory are scaled, or are a ceiling
          type: boolean
        stated:
          default: {}
          description: 'by limit, what its owner states, such as CPUQuota=20%; absent: not known'
          maxProperties: 8
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              maxLength: 128
              type: string
          type: object
        overrides:
          additionalProperties:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          default: {}
          description: the run-time drop-ins that hide the owner's values, each with its limit
          maxProperties: 8
          propertyNames:
            maxLength: 384
          type: object
        restarts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'how often systemd has restarted it by itself; absent: never'
      required:
      - name
      type: object
    UpdateReply:
      description: The result of an update, judged by what the kernel enforces (UpdateResourcesResponse).
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        in_reply_to:
          description: id of the request
          maxLength: 256
          minLength: 1
          type: string
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        action_id:
          type: string
          description: the scaling it belongs to, the same through the whole chain
        attempt:
          default: 0
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: grows with each retry after a failure; a repeat after silence keeps it
        success:
          type: boolean
          description: whether it was done
        partial:
          default: false
          type: boolean
          description: some of the limits are in force, not all
        reason:
          description: why, in one word
          allOf:
          - $ref: '#/components/schemas/Reason'
        message:
          default: ''
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
        workload_id:
          type: string
          description: the container's name; on input also its full id
        runtime_id:
          default: ''
          type: string
          description: full container id
        generation:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: number of the desired state; grows with each recorded one
        actual:
          description: 'limits that the kernel enforces; absent: not known'
          allOf:
          - $ref: '#/components/schemas/Limits'
        boot_id:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: which run of the agent or component; grows with each start
        seq:
          default: 0
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: order of the agent's observations within one boot_id
        fence:
          description: the highest generation and attempt that the agent received for this container name
          allOf:
          - $ref: '#/components/schemas/Fence'
        written:
          type: boolean
          description: 'false: nothing of this generation was or will be written; absent: not known'
        dry_run:
          type: boolean
          description: 'true: it only says what would happen'
        instant:
          description: the part of `actual` that is an unrecorded instant change
          allOf:
          - $ref: '#/components/schemas/Limits'
        status:
          default:
            actual_cpu_limit: null
            actual_memory_limit: null
            update_state: UNKNOWN
          description: a summary of the limits in force
          allOf:
          - $ref: '#/components/schemas/UpdateStatus'
      type: object
      required:
      - in_reply_to
      - success
      - workload_id
      - boot_id
    UpdateRequest:
      description: Give a running container these limits (UpdateResourcesRequest). Absent limits stay as they are. ActionController
        always sets generation, boot_id and runtime_id. A request without them is a manual change.
      properties:
        cpu_limit:
          description: CPU limit, millicores (2000 is 2 CPUs)
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        memory_limit:
          description: memory limit, MiB
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        cpu_shares:
          maximum: 262144
          minimum: 2
          type: integer
          description: relative CPU weight, 2 to 262144
        cpuset_cpus:
          maxLength: 1024
          type: string
          description: CPUs it may run on, such as "0-2,4"
        pids_limit:
          maximum: 4194304
          minimum: 1
          type: integer
          description: limit of processes and threads
        cpu_burst:
          maximum: 1099511627776
          minimum: 0
          type: integer
          description: 'CPU time that it may save up for later periods, microseconds; 0: none'
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          maxLength: 256
          minLength: 1
          type: string
          description: unique id, chosen by the sender
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        action_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the scaling it belongs to, the same through the whole chain
        attempt:
          default: 1
          maximum: 1000000
          minimum: 1
          type: integer
          description: grows with each retry after a failure; a repeat after silence keeps it
        runtime_id:
          maxLength: 256
          type: string
          description: full container id
        generation:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: number of the desired state; grows with each recorded one
        boot_id:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: which run of the agent or component; grows with each start
        deadline_ms:
          maximum: 3600000
          minimum: 1
          type: integer
          description: do not start later than this after arrival, ms
        unlimited:
          items:
            type: string
          type: array
          description: 'CPU or memory limits to remove in the kernel after they are set; absent: none'
        replaces:
          description: the limits that the sender saw in force; an instant change since then is not undone
          allOf:
          - $ref: '#/components/schemas/Limits'
        repeated:
          items:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          type: array
          description: the limits that an earlier action has asked for; another limit may cap them
        requests:
          maxProperties: 8
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              $ref: '#/components/schemas/RequestNote'
          type: object
          description: the limits that are only requested for a while
        dry_run:
          type: boolean
          description: 'true: make every check, and write nothing'
        as_floor:
          type: boolean
          description: 'true in a dry run: the real action would lower no limit'
      type: object
      required:
      - id
      - workload_id
    UpdateResult:
      description: The result of an update, as ActionController reports it to ResourceManager.
      enum:
      - SUCCESS
      - PARTIAL
      - FAILED
      type: string
    UpdateState:
      description: The state of one update of a container, as its NodeAgent reports it (ResourceUpdateState).
      enum:
      - UNKNOWN
      - PENDING
      - RUNNING
      - SUCCESS
      - FAILED
      type: string
    UpdateStatus:
      description: The limits in force after an update (ResourceStatus).
      properties:
        actual_cpu_limit:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'millicores; absent: unlimited or not known'
        actual_memory_limit:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'MiB; absent: unlimited or not known'
        update_state:
          default: UNKNOWN
          description: the state of the update
          allOf:
          - $ref: '#/components/schemas/UpdateState'
      type: object
    ValidateReply:
      description: Whether the limits are allowed, and if not, why.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        in_reply_to:
          description: id of the request
          maxLength: 256
          minLength: 1
          type: string
        allowed:
          type: boolean
          description: whether the limits are allowed
        reason:
          description: why, in one word
          allOf:
          - $ref: '#/components/schemas/Reason'
        message:
          default: ''
          maxLength: 4096
          type: string
          description: an explanation for people, with numbers and units
        node:
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          description: the container's name
          type: string
        available:
          description: total − allocated − reserved, never below 0
          allOf:
          - $ref: '#/components/schemas/Amount'
        generation:
          default: 0
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: number of the desired state; grows with each recorded one
        verdict:
          description: 'how the action ended; absent: it has not'
          allOf:
          - $ref: '#/components/schemas/Verdict'
        fits_in_headroom:
          type: boolean
          description: 'true: only capacity that others do not use stands in the way, and they would give it up'
        fits_after_wait:
          type: boolean
          description: 'true: it fits within `wait_s`, since others would give back raises, or holds would end'
        takes_preallocated:
          type: boolean
          description: 'true: it fits once others have given back capacity that is only preallocated to them'
        at_next_start:
          type: boolean
          description: 'true: the container does not run, and would get the limits at its next start'
      type: object
      required:
      - in_reply_to
      - allowed
      - node
      - workload_id
    ValidateRequest:
      description: Ask whether a node has capacity for these limits (ValidateResourceUpdate). `reserve` also reserves
        it.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          maxLength: 256
          minLength: 1
          type: string
          description: unique id, chosen by the sender
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        action_id:
          maxLength: 256
          minLength: 1
          type: string
          description: the scaling it belongs to, the same through the whole chain
        attempt:
          default: 1
          maximum: 1000000
          minimum: 1
          type: integer
          description: grows with each retry after a failure; a repeat after silence keeps it
        requested_cpu:
          description: absolute CPU limit, millicores
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        requested_memory:
          description: absolute memory limit, MiB
          exclusiveMinimum: 0
          maximum: 1099511627776
          type: integer
        base_generation:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: refuse unless this is the present generation
        reserve:
          default: false
          type: boolean
          description: reserve the capacity if the limits are allowed
        as_floor:
          type: boolean
          description: 'true: the limits are asked for only for a while'
        as_created:
          items:
            pattern: ^[A-Za-z0-9._-]{1,128}$
            type: string
          type: array
          description: the limits that return to the created ones
        keeps_room:
          default: false
          description: in a shortage, keep freed capacity for it for 10 s
          type: boolean
        wait_s:
          maximum: 86400
          minimum: 0
          type: number
          description: 'in a dry run: for how long the real action would wait for capacity, seconds'
      type: object
      required:
      - id
      - node
      - workload_id
    VehicleMode:
      description: The vehicle's mode, which selects policies and thresholds. If it is deleted, no mode is set.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        mode:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: matches `mode` in the configured policies and thresholds
      type: object
      required:
      - mode
    Verdict:
      description: ResourceManager's judgement of an update's result. SYNCHRONIZED and FAILED are final.
      enum:
      - SYNCHRONIZED
      - RETRY
      - FAILED
      type: string
    Watched:
      description: A threshold on an application's own metric, and how its samples arrive.
      properties:
        metric:
          maxLength: 128
          minLength: 1
          type: string
          description: latency_ms, throughput, fps, or a name in `values`
        threshold:
          type: number
          description: beyond this value the workload counts as degraded
        below:
          default: false
          description: whether a lower value is worse
          type: boolean
        fresh:
          description: whether samples arrive
          type: boolean
        interval_s:
          minimum: 0
          type: number
          description: 'time between two samples; absent: not known yet'
        reaction_s:
          minimum: 0
          type: number
          description: time to an event at this pace; less at the CPU limit
        keeps_missing:
          type: boolean
          description: 'true: it has turned bad twice within the last minute'
        misses:
          items:
            type: number
          maxItems: 8
          type: array
          description: its newest bad samples, if the last one is bad and no episode has begun
        misses_awaited:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'with misses: so many more would begin an episode'
        missed_percent:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: about this share of its samples has kept missing it for a minute or more, %
        missed_throttled:
          type: boolean
          description: 'true: most of those misses came after throttling'
      required:
      - metric
      - threshold
      - fresh
      type: object
    WitnessedKill:
      description: One report of OOM kills, with its workload.
      properties:
        at:
          description: when it happened, UTC epoch ms; with span_ms, the latest possible moment
          maximum: 9007199254740992
          minimum: 0
          type: integer
        number:
          default: 1
          description: how many processes were killed
          maximum: 9007199254740992
          minimum: 0
          type: integer
        limit:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the memory limit, MiB; the parent's, if that was the cause
        cause:
          description: 'whose limit caused it; absent: not known'
          allOf:
          - $ref: '#/components/schemas/OomCause'
        likely:
          type: boolean
          description: 'true: it is likely, but not proven'
        id:
          maxLength: 256
          minLength: 1
          type: string
          description: unique id, chosen by the sender
        span_ms:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'it happened up to this long before at; absent: at is exact'
        in_outage:
          type: boolean
          description: 'true: it hit a watched container while no agent ran'
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
      required:
      - at
      - id
      - workload_id
      type: object
    WorkloadClass:
      description: Somebody waits for a service. A background job gives up its capacity when others need it.
      enum:
      - service
      - background
      type: string
    WorkloadDemand:
      description: What a workload needs, and what it has above its baseline. Without this message it has just its baseline.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        priority:
          description: a higher priority gets capacity first
          maximum: 9007199254740992
          minimum: 0
          type: integer
        baseline:
          description: the limits that its owner has set
          allOf:
          - $ref: '#/components/schemas/Limits'
        baseline_revisions:
          maxProperties: 16
          patternProperties:
            ^[A-Za-z0-9._-]{1,128}$:
              maximum: 9007199254740992
              minimum: 0
              type: integer
          type: object
          description: by limit, the revision of ResourceManager's baseline that it follows
        demand:
          description: what it should have now if the node were empty
          allOf:
          - $ref: '#/components/schemas/Limits'
        given:
          default:
            cpu_limit: null
            memory_limit: null
            cpu_shares: null
            cpuset_cpus: null
            pids_limit: null
            cpu_burst: null
          description: what it has now
          allOf:
          - $ref: '#/components/schemas/Limits'
        extra:
          description: what it has above its baseline
          allOf:
          - $ref: '#/components/schemas/Amount'
        without_request:
          description: the limits that only a request with a duration or an announcement has raised, as they would be
            without it
          allOf:
          - $ref: '#/components/schemas/Limits'
        announced:
          description: 'absent: no announcement is in force'
          allOf:
          - $ref: '#/components/schemas/AnnouncedPeak'
        observe:
          default: false
          description: decisions about it are only sent as dry runs
          type: boolean
        message:
          default: ''
          description: why it has this demand, and why it gets less if it does
          maxLength: 4096
          type: string
        attention:
          maxLength: 4096
          type: string
          description: 'what a person should do about it; absent: nothing'
        need:
          description: the limits at which it is just not held back, as measured
          allOf:
          - $ref: '#/components/schemas/Limits'
        diagnoses:
          items:
            $ref: '#/components/schemas/Diagnosis'
          maxItems: 16
          type: array
          description: 'what holds it back now, the decisive one first; absent: it is in time'
        missed:
          type: boolean
          description: it needs or holds a raise, and has missed its own threshold
        phase:
          maxLength: 4096
          type: string
          description: the phase of the rule that scales its CPU
        peak_need:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the highest CPU need that is remembered, millicores
        headroom:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: a service's CPU limit between its present use and its peak need, millicores
        used_cpu:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'a raised service''s CPU usage and a tenth, millicores; absent: that fills its limit'
        reclaimable:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: a service's unused extra CPU, which yields to a person's action, millicores
        yielding_cpu:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: its extra CPU that a waiting manual action would get, even if it is in use, millicores
        reclaimable_memory:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the unused part of a memory raise, which yields to anybody at once, MiB
        borrowed:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: 'its CPU limit that is not allocated, millicores; absent: it asks for no loan'
        not_borrowing:
          maxLength: 4096
          type: string
          description: why a background job is treated as an ordinary one
        held_for:
          description: a background job stays at its CPU baseline, so as not to trigger this Policy
          allOf:
          - $ref: '#/components/schemas/PullpiriPolicy'
        preallocated:
          description: the part of its limits that is only preallocated, and yields to anybody; not in `extra`
          allOf:
          - $ref: '#/components/schemas/Amount'
        preallocation_target:
          description: 'the limits that preallocation aims at; absent: preallocation is off for it'
          allOf:
          - $ref: '#/components/schemas/Limits'
        unmet:
          description: the limits that it would get if its node had room, with headroom and preallocation
          allOf:
          - $ref: '#/components/schemas/Limits'
        not_preallocated:
          maxLength: 4096
          type: string
          description: why its limits stay below that target
        outgrown_memory:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the memory limit that it was created with, MiB, if its usage has stayed above that
        leak:
          description: its likely memory leak; `attention` has the same in words
          allOf:
          - $ref: '#/components/schemas/Leak'
        rising:
          description: its memory growth, while that is no likely leak and has not levelled off
          allOf:
          - $ref: '#/components/schemas/Rising'
        mode_cap:
          description: 'absent: no mode caps it'
          allOf:
          - $ref: '#/components/schemas/ModeCap'
      type: object
      required:
      - priority
      - baseline
      - demand
      - extra
    WorkloadHealth:
      description: How a workload is watched, and its OOM kills. A workload that is unwatched and well has no such message.
      properties:
        v:
          const: 1
          default: 1
          description: version of the message format
          type: integer
        id:
          default: ''
          description: unique id, chosen by the sender
          maxLength: 256
          type: string
        ts:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when it was sent, UTC epoch ms; only for information; a fraction is rounded
        source:
          maxLength: 300
          type: string
          description: who sent it
        node:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the node's name, as configured for its agent
        workload_id:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: the container's name; on input also its full id
        watched:
          default: []
          items:
            $ref: '#/components/schemas/Watched'
          maxItems: 64
          type: array
          description: one entry for each threshold on an own metric
        oom_kills:
          default: 0
          description: processes that were lately killed for lack of memory
          maximum: 9007199254740992
          minimum: 0
          type: integer
        killed_at:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when the last one was killed, UTC epoch ms
        oom_cause:
          description: 'whose limit caused the last kill; absent: not known'
          allOf:
          - $ref: '#/components/schemas/OomCause'
        oom_limit:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: the memory limit at the last kill, MiB; the parent's, if that was the cause
        oom_likely:
          type: boolean
          description: 'true: the kills are likely, but none of them is proven'
        kills:
          items:
            $ref: '#/components/schemas/OomKill'
          maxItems: 16
          type: array
          description: the newest of these kills, each with its own limit, the oldest first
        oom_ids:
          items:
            maxLength: 256
            minLength: 1
            type: string
          type: array
          description: the oom_id of the newest reports that were counted
        oom_reported_at:
          maximum: 9007199254740992
          minimum: 0
          type: integer
          description: when the last of those arrived, UTC epoch ms
        attention:
          maxLength: 4096
          type: string
          description: 'what a person should do about it; absent: nothing'
        silence:
          maxLength: 4096
          type: string
          description: 'why a metric gets no samples, and what to do; absent: not known'
        watched_by:
          pattern: ^[A-Za-z0-9._-]{1,128}$
          type: string
          description: 'what judges it without a metric: kernel (a service), use, or caller; absent: nothing'
        starving:
          type: boolean
          description: 'true: it is throttled for long, and nothing watches its CPU'
        takes_all:
          type: boolean
          description: 'true: a service has taken all the CPU it can for minutes'
      type: object
