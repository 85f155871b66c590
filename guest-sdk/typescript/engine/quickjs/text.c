// Lets the engine read a string without a copy.

// The characters of a string that has one byte for each, in Latin-1; else null. They last as long as the value.
const uint8_t *stead_narrow_text(JSValueConst value, size_t *length)
{
    if (JS_VALUE_GET_TAG(value) != JS_TAG_STRING || JS_VALUE_GET_STRING(value)->is_wide_char)
        return NULL;
    *length = JS_VALUE_GET_STRING(value)->len;
    return str8(JS_VALUE_GET_STRING(value));
}
