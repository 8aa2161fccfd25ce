%% Lets each member of a cluster find the messages that were retained through another member.
%%
%% Ejabberd copies retained messages to all members. But a member looks them up in an index of its own, and adds to
%% it only what its own clients publish. This module keeps the index equal to the copied table.
-module(mod_retained_index).
-export([start/2, stop/1, depends/2, mod_options/1, mod_doc/0, init/0]).

-define(INDEX, mqtt_topic_cache).

start(_Host, _Options) ->
    {ok, _} = supervisor:start_child(ejabberd_gen_mod_sup, #{id => ?MODULE, start => {proc_lib, start_link, [?MODULE, init, []]}}),
    ok.

stop(_Host) ->
    supervisor:terminate_child(ejabberd_gen_mod_sup, ?MODULE),
    supervisor:delete_child(ejabberd_gen_mod_sup, ?MODULE).

depends(_Host, _Options) -> [{mod_mqtt, hard}].
mod_options(_Host) -> [].
mod_doc() -> #{}.

init() ->
    {ok, _} = mnesia:subscribe({table, mqtt_pub, simple}),
    lists:foreach(fun add/1, mnesia:dirty_all_keys(mqtt_pub)),
    proc_lib:init_ack({ok, self()}),
    follow().

follow() ->
    receive
        {mnesia_table_event, {write, Row, _}} when element(1, Row) == mqtt_pub -> add(element(2, Row));
        {mnesia_table_event, {delete, {mqtt_pub, Name}, _}} -> ets:delete(?INDEX, key(Name));
        _ -> ok
    end,
    follow().

add({Topic, _Host} = Name) -> ets:insert(?INDEX, {key(Name), Topic}).

%% As mod_mqtt makes it, for topics that do not begin with a slash.
key({Topic, Host}) -> {lists:join($/, binary:split(Topic, <<"/">>, [global])), Host}.
