#include <hermod/native.h>
#include <lauxlib.h>
#include <lualib.h>

HM_CALLBACK(pricer, double, (binary, item))

/* Lua's errors are longjmps. That is safe here, because pricer_call has returned by then. */
static int ask_price(lua_State *lua) {
    const struct pricer *price = lua_touserdata(lua, lua_upvalueindex(1));
    struct hm_text item;
    double amount;
    item.at = luaL_checklstring(lua, 1, &item.size);
    if (!pricer_call(*price, item, &amount))
        return luaL_error(lua, "there is no price");
    lua_pushnumber(lua, amount);
    return 1;
}

static void stop_if_cancelled(lua_State *lua, lua_Debug *place) {
    (void)place;
    if (!hm_work_is_wanted())
        luaL_error(lua, "cancelled");
}

/* All that can raise a Lua error runs here, under lua_pcall. The stack has the script and the callback. */
static int run_script(lua_State *lua) {
    const struct hm_text *script = lua_touserdata(lua, 1);
    lua_pushcclosure(lua, ask_price, 1);
    lua_setglobal(lua, "price");
    luaL_openlibs(lua);
    if (luaL_loadbufferx(lua, script->at, script->size, "=script", "t") != LUA_OK)
        return lua_error(lua);
    lua_call(lua, 0, 1);
    return lua_isnumber(lua, -1) ? 1 : luaL_error(lua, "the script has to return a number");
}

HM_DEF_OK(double, eval, (binary, script), (pricer, price)) {
    lua_State *lua = luaL_newstate();
    if (!lua) {
        hm_fail("not enough memory");
        return 0;
    }
    lua_sethook(lua, stop_if_cancelled, LUA_MASKCOUNT, 10000);
    lua_pushcfunction(lua, run_script);
    lua_pushlightuserdata(lua, &script);
    lua_pushlightuserdata(lua, &price);
    if (lua_pcall(lua, 2, 1, 0) != LUA_OK)
        hm_fail("%s", lua_type(lua, -1) == LUA_TSTRING ? lua_tostring(lua, -1) : "the script has failed");
    double result = lua_tonumber(lua, -1);
    lua_close(lua);
    return result;
}
