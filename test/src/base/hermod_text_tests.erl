-module(hermod_text_tests).
-include_lib("eunit/include/eunit.hrl").

text_stays_as_it_is_test() ->
    Text = <<"größe\tλ"/utf8>>,
    ?assertEqual(Text, hermod_text:printable(Text)).

a_worker_cannot_control_the_terminal_test() ->
    ?assertEqual(<<"\\x1B[2J\\x0D\\x0A\\x7F">>, hermod_text:printable(<<"\e[2J\r\n\d">>)),
    ?assertEqual(<<"\\xC2\\x9B">>, hermod_text:printable(<<16#9b/utf8>>)).

latin1_becomes_utf8_test() ->
    ?assertEqual(<<"café"/utf8>>, hermod_text:printable(<<"caf", 16#e9>>)).

a_label_is_the_name_that_the_user_wrote_test() ->
    ?assertEqual(<<"MyApp.Text">>, hermod_text:label('Elixir.MyApp.Text')),
    ?assertEqual(<<"text">>, hermod_text:label(text)),
    ?assertEqual(<<"{text,1}">>, hermod_text:label({via, registry, {text, 1}})).

a_long_name_is_shortened_test() ->
    Label = hermod_text:label({global, lists:seq(1, 10000)}),
    ?assert(byte_size(Label) < 300).
