import{n as e}from"./rolldown-runtime-WkwZ5CU-.js";import{A as t,C as n,E as r,M as i,h as a,j as o,m as s,v as c}from"./libraries-C4tmFJX5.js";import{At as l,Kt as u,Or as d,Y as f,Yt as p,_t as m,an as h,ct as g,dn as _,fn as v,ir as y,it as b,kt as x,ln as S,mn as C,on as w,pn as T,rr as E,vr as D,wr as O}from"./shared-D_5vM3Hz.js";/* empty css                  */import{t as ee}from"./CodeEditor-RU3CXIXJ.js";import{n as te,t as k}from"./printed-CFdTxgNB.js";import{t as A}from"./Reason-DeRkEQAM.js";import{a as j,t as ne}from"./flow-CzbixBUw.js";import{a as M,c as re,i as ie,l as ae,n as oe,o as N,s as se,u as ce}from"./requests-CfBDeJa9.js";import{n as P}from"./EntryRows-3V4p1qie.js";import{n as F,t as I}from"./fields-iebOd4Yo.js";var L=e(i(),1),le=/^pipelines: *(?:#.*)?\n(?: *(?:#.*)?\n)* +["']?([\w-]+)["']? *:/m,ue=/^\s*\{.*?"pipelines"\s*:\s*\{\s*"([\w-]+)"\s*:/s;function R(e){return(le.exec(e)??ue.exec(e))?.[1]}var z=o(),de=/`millstream pipeline close-windows [\w-]+`/;function B({text:e}){return(0,z.jsx)(S,{tone:`warn`,children:(0,z.jsx)(`span`,{className:`wrap`,children:h(e.replace(de,`“Close windows” on the pipeline's page`))})})}var V=`Could not apply the pipeline`;function fe({draft:e,plan:r,isNew:i,onClose:a}){let{name:o}=e,s=t(),u=c(),[d,f]=(0,L.useState)(!1),[p,m]=(0,L.useState)(!1),h=async()=>(p||await oe(o,`pause`),m(!0),await M(e,{replay:!1}),oe(o,`replay`)),v=n({mutationFn:()=>d?h():M(e,{replay:r.needs_replay}),onSuccess:()=>s.invalidateQueries({refetchType:`none`})}),y=()=>v.mutate(void 0,{onSuccess:()=>void u({to:`/pipelines/$pipeline`,params:{pipeline:o},ignoreBlocker:!0})}),b=v.isPending||v.isSuccess;return i&&r.action!==`create`?(0,z.jsxs)(x,{title:`The name is taken`,onClose:a,children:[(0,z.jsxs)(`p`,{children:[`A pipeline named `,(0,z.jsx)(`b`,{className:`wrap`,children:o}),` exists already. Choose another name, or edit that pipeline.`]}),(0,z.jsx)(`form`,{method:`dialog`,className:`controls`,children:(0,z.jsx)(`button`,{type:`submit`,className:`button primary`,children:`Back to the text`})})]}):r.needs_replay||r.loses_state.length>0?(0,z.jsxs)(g,{title:`Apply and lose state`,name:o,action:r.needs_replay?`Apply and replay`:`Apply`,failure:V,error:v.error,isPending:b,details:(0,z.jsx)(H,{plan:r}),onConfirm:y,onClose:a,children:[`This change cannot keep the state.`,r.needs_replay&&` Every step starts empty, and the input is read again. The new results follow the earlier ones.`]}):d?(0,z.jsxs)(g,{title:`Apply and replay`,name:o,action:`Apply and replay`,failure:`Could not apply and replay the pipeline`,error:v.error,isPending:b,details:v.isError&&p&&(0,z.jsx)(S,{tone:`warn`,children:`The pipeline has been paused, and may have the new text. Try again to finish.`}),onConfirm:y,onClose:a,children:[`This discards the state of every step and begins again at the pipeline's `,(0,z.jsx)(`code`,{children:`start`}),`, even if it is paused. Input that has been deleted is missing from the new results, and `,(0,z.jsx)(`code`,{children:`start: latest`}),` skips all that is there now. Earlier results are kept, and the new ones follow them, so consumers get both. A pipeline with a `,(0,z.jsx)(`code`,{children:`table`}),` first deletes its earlier rows.`]}):(0,z.jsxs)(x,{title:`Plan`,onClose:a,children:[(0,z.jsx)(`p`,{children:pe(r)}),(0,z.jsx)(H,{plan:r}),v.isError&&(0,z.jsx)(_,{error:v.error,title:V}),(0,z.jsxs)(l,{children:[r.action===`update`&&(0,z.jsx)(`button`,{type:`button`,className:`button`,disabled:b,onClick:()=>f(!0),children:`Apply and replay`}),(0,z.jsx)(`button`,{type:`button`,className:`button primary`,disabled:b,onClick:y,children:`Apply`})]})]})}function pe({action:e}){return e===`create`?`This creates the pipeline and starts it.`:e===`none`?`Nothing changes in how the pipeline runs.`:`This changes the pipeline. Its state and positions are kept.`}function H({plan:{action:e,changes:t,loses_state:n,create_topics:r,warnings:i}}){let a=r.map(({name:e,partitions:t,internal:n})=>`\`${e}\` with ${d(t,`partition`)}${n?` (internal)`:``}`);return(0,z.jsxs)(`div`,{className:`plan`,"data-plan":e,children:[(0,z.jsx)(U,{title:`State that is lost`,items:n}),(0,z.jsx)(U,{title:`Changes`,items:t}),(0,z.jsx)(U,{title:`New topics`,items:a}),[...new Set(i)].map(e=>(0,z.jsx)(B,{text:e},e))]})}function U({title:e,items:t}){return t.length===0?null:(0,z.jsxs)(z.Fragment,{children:[(0,z.jsx)(`h3`,{children:e}),(0,z.jsx)(`ul`,{children:[...new Set(t)].map(e=>(0,z.jsx)(`li`,{children:h(e)},e))})]})}var me=/^ +at .*\bscript:(\d+)\)?$/m;function W(e){let t=new Map;for(let{reason:n}of e.rejected){let r=Number(me.exec(n)?.[1]??e.line);t.has(r)||t.set(r,{line:r,message:n})}return[...t.values()]}function he(e){let t=e.filter(({record:e})=>e.window).length,n=e.length-t;return[n>0&&d(n,`record`),t>0&&d(t,`window`)].filter(Boolean).join(` and `)}var ge=36,G=e=>(0,z.jsx)(P,{payload:e===null?{kind:`null`,text:``}:{kind:`text`,text:e}}),K=e=>e===null?(0,z.jsx)(`i`,{className:`quiet`,children:`tombstone`}):G(e);function q({label:e,rows:t,isWindowed:n,below:r}){let i=[{header:`Key`,className:`mono wrap`,cell:({key:e})=>G(e)},{header:n?`Window start`:`Time`,className:`fit under`,cell:({start:e})=>e===null?`–`:(0,z.jsx)(T,{millis:e})}],a=t.some(({value:e})=>e!==null&&e.length>ge);return a||i.push({header:`Value`,className:`full mono wrap`,cell:({value:e})=>K(e)}),(0,z.jsx)(p,{label:e,columns:i,rows:t,rowKey:({id:e})=>e,marks:({key:e,value:t})=>({"data-key":e??void 0,"data-value":t??`null`}),below:a?e=>(0,z.jsxs)(z.Fragment,{children:[(0,z.jsx)(`div`,{className:`mono wrap`,children:K(e.value)}),r?.(e)]}):r})}function _e(e){let t=e.indexOf(`table`),n=e=>t>=0&&e>t,r=e.findLastIndex((e,t)=>e===`aggregate`||e===`join`&&n(t));return r<0?!1:!e.some((e,t)=>t>r&&(e===`join`||ne.has(e)))}function ve(e){let t=new Map;for(let n of e)t.set(`${n.window?.start_ms} ${n.window?.end_ms} ${JSON.stringify(n.key)}`,n);return[...t.values()].toSorted((e,t)=>Number(e.value===null)-Number(t.value===null))}var ye=[[`3`,`3 records`],[`10`,`10 records`],[`100`,`100 records`]];function be({preview:{warnings:e,input:t,steps:n}}){let[r,i]=(0,L.useState)(`3`),a=n.map(({kind:e})=>e);return(0,z.jsxs)(`div`,{className:`samples`,children:[[...new Set(e)].map(e=>(0,z.jsx)(B,{text:e},e)),n.map(e=>e.logs.length>0&&(0,z.jsx)(xe,{step:e},e.index)),t.length===0?(0,z.jsx)(w,{children:`The input has no records to try the steps on. Produce some, and they appear here.`}):(0,z.jsxs)(z.Fragment,{children:[(0,z.jsx)(D,{label:`Records shown for each step`,value:r,options:ye,onChange:i}),(0,z.jsx)(J,{id:`input`,title:`Input`,records:t,rejected:[],limit:Number(r)}),n.map(e=>(0,z.jsx)(J,{id:String(e.index),title:`After ${j(e)}, line ${e.line}`,records:e.records,rejected:e.rejected,areUpdates:_e(a.slice(0,e.index+1)),limit:Number(r)},e.index))]})]})}function J({id:e,title:t,records:n,rejected:r,areUpdates:i=!1,limit:a}){let o=r.slice(0,a).map(({reason:e,record:t},n)=>Object.assign(Se(t,n),{reason:e})),s=n.some(({window:e})=>e),c=i?ve(n):n,l=n.filter(({value:e})=>e===null).length;return(0,z.jsxs)(`div`,{"data-sample":e,"data-records":n.length,"data-rejected":r.length,children:[(0,z.jsxs)(`div`,{className:`controls`,children:[(0,z.jsx)(`h3`,{className:`wrap`,children:t}),(0,z.jsxs)(`span`,{className:`quiet`,children:[d(n.length,`record`),l>0&&`, including ${d(l,`tombstone`)}`]}),r.length>0&&(0,z.jsxs)(C,{tone:`warn`,children:[O(r.length),` rejected`]})]}),n.length>0&&(0,z.jsx)(q,{label:t,rows:c.slice(0,a).map(Se),isWindowed:s,below:Ce}),c.length<n.length&&(0,z.jsxs)(`p`,{className:`footnote`,children:[`Only the last update of each key`,s&&` and window`,` is shown.`]}),s&&e!==`input`&&(0,z.jsx)(`p`,{className:`footnote`,children:`These windows have only the preview's input, so they can lack older records.`}),o.length>0&&(0,z.jsx)(q,{label:`${t}: rejected`,rows:o,isWindowed:r.some(({record:e})=>e.window),below:({reason:e})=>(0,z.jsx)(`span`,{className:`wrap`,children:(0,z.jsxs)(C,{tone:`warn`,children:[`Rejected: `,(0,z.jsx)(A,{text:e})]})})})]})}function xe({step:e}){let t=`Printed by ${j(e)}, line ${e.line}`;return(0,z.jsxs)(`div`,{className:`printed`,"data-printed":e.index,children:[(0,z.jsx)(`h3`,{className:`wrap`,children:t}),(0,z.jsx)(`pre`,{role:`group`,"aria-label":t,tabIndex:0,children:k(e.logs)})]})}function Se({key:e,value:t,timestamp_ms:n,window:r,headers:i},a){return{id:a,key:e??null,value:t??null,start:r?.start_ms??n??null,headers:i}}function Ce({headers:e}){let t=e.filter(({name:e})=>!e.startsWith(`window.`)).map(({name:e,value:t})=>`${e}: ${t}`);return t.length===0?null:(0,z.jsxs)(`div`,{className:`mono wrap`,children:[(0,z.jsx)(`i`,{className:`quiet`,children:`headers `}),(0,z.jsx)(P,{payload:{kind:`text`,text:t.join(`, `)}})]})}function we(e,t){let n=r(se).data,i=Y(),[,a,o]=/^ *from:\s+(\[ *|- +)?["']?([\w.-]+)/m.exec(e)??[],s=r(N(i.find(e=>e===o))).data??[];return{schema:n,topics:i,samples:[s.length>0&&a===void 0?s:[...s,...t?.input??[]],...(t?.steps??[]).map(({records:e})=>e)]}}function Y(){return(r(b()).data?.topics??[]).filter(({internal:e})=>!e).map(({name:e})=>e)}var Te=/\bexport\s+default\b/;function Ee({name:e,saved:t,modules:i,isNew:a,children:o,onName:s}){let[c,l]=(0,L.useState)(t),u=(0,L.useRef)(null),d=r(ie({name:f(e),text:f(c),modules:i})),p=d.data?.preview,[m,h]=(0,L.useState)();p?.errors.length===0&&m!==d.data&&h(d.data);let g=we(c,m?.preview),b=Te.test(c)&&!Te.test(m?.text??``),x=f(d.isFetching)&&d.isFetching&&b,C=n({mutationFn:e=>M(e,{dry_run:!0})}),T=d.data?.text===c,E=C.variables?.text===c&&C.variables.name===e,D=E?ae(C.error):[],O=D.length>0?D:p?.errors??[],k=D.length>0||T;return(0,z.jsxs)(z.Fragment,{children:[(0,z.jsxs)(`div`,{className:`split even`,"data-preview":T?`current`:`stale`,children:[(0,z.jsxs)(`form`,{className:`draft`,onSubmit:t=>{t.preventDefault(),C.isPending||C.mutate({name:e,text:c,modules:i})},children:[o,(0,z.jsx)(ee,{ref:u,language:`pipeline`,label:`Text`,value:c,errors:k?O:[],warnings:T?p?.steps.flatMap(W):[],vocabulary:g,onChange:e=>{let t=R(e);t!==void 0&&t!==R(c)&&s?.(t),l(e),C.reset()}}),(0,z.jsxs)(`div`,{"aria-live":`polite`,children:[(0,z.jsx)(De,{errors:O,isCurrent:k,editor:u}),(0,z.jsx)(Oe,{steps:p?.steps??[],isCurrent:T,editor:u})]}),E&&C.isError&&D.length===0&&(0,z.jsx)(_,{error:C.error,title:`Could not plan the pipeline`}),(0,z.jsxs)(`p`,{className:`controls`,children:[(0,z.jsx)(`button`,{type:`submit`,className:`button primary`,"aria-disabled":C.isPending,children:`Review the plan`}),D.length>0&&(0,z.jsx)(`span`,{className:`bad`,role:`alert`,children:`Correct the errors first.`})]})]}),(0,z.jsxs)(y,{title:`Preview`,summary:`The latest input records after each step. Nothing is written.`,children:[(0,z.jsx)(v,{query:d,what:`the preview`}),x&&(0,z.jsx)(S,{children:`Starting the script. For its first one, a node compiles the JavaScript interpreter, which takes some seconds.`}),p!==void 0&&p.errors.length>0&&(0,z.jsx)(w,{children:m===void 0?`Records appear when the text has no errors.`:`This preview is of the last text without errors.`}),m!==void 0&&(0,z.jsx)(be,{preview:m.preview})]})]}),E&&C.isSuccess&&(0,z.jsx)(fe,{draft:C.variables,plan:C.data,isNew:a,onClose:()=>C.reset()}),(0,z.jsx)(te,{isChanged:c!==t})]})}function De({errors:e,isCurrent:t,editor:n}){return e.map(({line:e,column:r,message:i,corrected_line:a},o)=>(0,z.jsxs)(S,{tone:`bad`,action:typeof a==`string`&&(0,z.jsxs)(`button`,{type:`button`,className:`button`,disabled:!t,onClick:()=>n.current?.replaceLine(e,a),children:[`Correct line `,e]}),children:[(0,z.jsxs)(`p`,{className:`wrap`,"data-error":`${e}:${r}`,children:[(0,z.jsx)(ke,{line:e,column:r,isCurrent:t,editor:n}),` `,h(i)]}),typeof a==`string`&&(0,z.jsx)(`pre`,{children:a})]},o))}function Oe({steps:e,isCurrent:t,editor:n}){return e.map(e=>{let[r]=W(e);return r===void 0?null:(0,z.jsx)(S,{tone:`warn`,children:(0,z.jsxs)(`p`,{className:`wrap`,"data-rejecting":e.line,children:[(0,z.jsx)(ke,{line:r.line,isCurrent:t,editor:n}),` `,j(e),` rejects`,` `,he(e.rejected),` of the preview. First reason: `,(0,z.jsx)(A,{text:r.message})]})},e.index)})}function ke({line:e,column:t,isCurrent:n,editor:r}){return(0,z.jsxs)(`button`,{type:`button`,className:`name result-key`,title:`Go to this place`,disabled:!n,onClick:()=>r.current?.goTo({line:e,column:t}),children:[`Line `,e,t!==void 0&&`, column ${t}`,`:`]})}var Ae=`total`,je=/(^|_)(id|at|ts|ms|date|time|timestamp)$/i,X=`  - table: {}
`,Me=`  - table: { format: debezium }
`;function Ne(e,t,n){let r=e.includes(X)?Pe(n):void 0,i=I(n,r),a=[...i.keys()].filter(e=>/^[\p{L}\p{N}_ ().-]+$/u.test(e));return e.replace(X,()=>r===void 0?Fe(n,a):Me).replaceAll(/(?<=value|json\(\))\.(total|country|customer)\b/g,(e,t)=>{let n=a.filter(e=>i.get(e)===(t===Ae?`number`:`string`)),r=n.find(e=>!je.test(e))??n[0];return i.has(t)||r===void 0?e:F(r)?`.${r}`:`["${r}"]`}).replaceAll(/(?<=^ *(?:from|to): ).*/gm,e=>Ie(e.replace(/orders?/,t)))}function Pe(e){let t=[[],[`payload`]].find(t=>{let n=I(e,t);return n.has(`op`)&&n.has(`after`)});return t&&[...t,`after`]}function Fe(e,t){if(e.length===0||e.some(({key:e})=>e!==null))return X;let n=t.find(e=>F(e)&&/(^ID|_id|[a-z]Id)$/.test(e));return`  - key: value.${t.includes(`id`)?`id`:n??`id`}\n${X}`}function Ie(e){return/^[a-z]/i.test(e)&&!/^(true|false|null)$/i.test(e)?e:JSON.stringify(e)}var Z=[{id:`count`,title:`Count per minute`,text:`# Replace the topics and fields with your own.
from: orders
idle_after: 10s
steps:
  - key: value.country
  - aggregate:
      name: per-minute
      window: { type: tumbling, size: 1m, grace: 10s }
      emit: update
      fields:
        orders: count()
        revenue: sum(value.total)
to: orders-per-minute
`},{id:`daily`,title:`Daily totals`,text:`# At the end of a file, "Close windows" on the pipeline's page writes the last day.
from: orders
steps:
  - key: value.country
  - aggregate:
      name: per-day
      window: { type: calendar, unit: day, time_zone: UTC }
      emit: final
      fields:
        orders: count()
        revenue: sum(value.total)
to: orders-per-day
`},{id:`top`,title:`Top ten`,text:`# Lists the ten largest orders of each key, largest first.
from: orders
steps:
  - key: value.country
  - aggregate:
      name: top-ten
      window: { type: global }
      fields:
        largest: top(10, value.total, value)
to: top-orders
`},{id:`table`,title:`Totals of a changing table`,text:`# A record replaces the row of its key, and a tombstone deletes it.
from: orders
steps:
  - table: {}
  - key: value.country
  - aggregate:
      name: totals
      window: { type: global }
      fields:
        rows: count()
        total: sum(value.total)
to: order-totals
`},{id:`route`,title:`Filter and route`,text:`# Large orders leave at the route. The others reach the output.
from: orders
steps:
  - filter: value.total > 0
  - route:
      - when: value.total >= 1000
        to: large-orders
to: small-orders
`},{id:`enrich`,title:`Enrich`,text:`# The topic of a lookup is compacted, and has one record for each key.
from: orders
steps:
  - lookup:
      topic: countries
      key: value.country
      as: country_details
to: enriched-orders
`},{id:`sessions`,title:`Sessions`,text:`# A customer's session ends after 30 minutes without an order.
from: orders
idle_after: 1m
steps:
  - key: value.customer
  - aggregate:
      name: visits
      window: { type: session, gap: 30m }
      emit: final
      fields:
        orders: count()
        spent: sum(value.total)
to: customer-sessions
`},{id:`dedupe`,title:`Remove duplicates`,text:`# Keeps the first order with each id within an hour.
from: orders
steps:
  - dedupe:
      by: value.id
      within: 1h
to: unique-orders
`},{id:`delay`,title:`Delay records`,text:`# Passes each order on a day after it was written.
from: orders
steps:
  - delay:
      until: timestamp + duration("24h")
to: orders-to-follow-up
`},{id:`alert`,title:`Alert on a threshold`,text:`# Reports customers with more than ten orders in five minutes.
from: orders
idle_after: 10s
steps:
  - key: value.customer
  - aggregate:
      name: recent
      window: { type: tumbling, size: 5m }
      emit: final
      fields:
        orders: count()
  - filter: value.orders > 10
to: order-alerts
`},{id:`script`,title:`Script`,text:`# The result is the new value. Return nothing to drop the record.
from: orders
steps:
  - script: |
      export default (record) => {
        const amount = record.value.total;
        console.log("amount:", amount);

        return { ...record.value, large: amount >= 100 };
      };
to: labeled-orders
`},{id:`script-state`,title:`Script with state`,text:`# Each key has its own state, which is at first an empty object.
from: orders
steps:
  - key: value.customer
  - script:
      name: change
      state: true
      code: |
        export default (record, state) => {
          const amount = record.value.total;
          const change = amount - (state.previous ?? amount);
          state.previous = amount;

          return { ...record.value, change };
        };
to: order-changes
`},{id:`aggregator`,title:`Aggregator in JavaScript`,text:`# Computes a result for each key and day. Try console.log anywhere.
from: orders
steps:
  - key: value.country
  - aggregate:
      name: mean
      window: { type: calendar, unit: day, time_zone: UTC }
      emit: update
      code: |
        import { aggregator } from "millstream";

        export default aggregator({
          name: "mean",
          // Takes from a record what fold needs.
          read: (row) => row.json().total,
          // A window starts with this.
          begin: () => ({ count: 0, sum: 0 }),
          // Adds one record to its window.
          fold: ({ count, sum }, amount) => {
            if (amount == null) return { count, sum };
            return { count: count + 1, sum: sum + amount };
          },
          // Combines two parts of a window.
          merge: (left, right) => ({
            count: left.count + right.count,
            sum: left.sum + right.sum,
          }),
          // Writes the window's result. Its key is bytes: see toText.
          fire: (window, { count, sum }, output) => {
            const result = { mean: sum / count, count };
            output.emit(window.key, JSON.stringify(result));
          },
        });
to: order-means
`}],Q=s(`/pipelines/-/new`),Le=s(`/pipelines/$pipeline/edit`),$=`Nothing changes until you have reviewed the plan and applied it.`,Re=`[A-Za-z0-9_\\-]+`,ze={};function Be(){let e=r(b()),t=Y(),[n,i]=(0,L.useState)();return n===void 0&&!e.isFetching&&i(t),(0,z.jsxs)(z.Fragment,{children:[(0,z.jsx)(E,{title:`New pipeline`,parent:(0,z.jsx)(a,{to:`/pipelines`,children:`Pipelines`}),summary:$}),n===void 0?(0,z.jsx)(v,{query:e,what:`the topics`}):(0,z.jsx)(Ve,{onlyTopic:n.length===1?n[0]:void 0})]})}function Ve({onlyTopic:e}){let{recipe:t,topic:n=e,name:i=``,text:o}=Q.useSearch(),s=Z.find(({id:e})=>e===t)??Z[0],[c,l]=(0,L.useState)(i||(R(o??``)??``)),u=RegExp(`^${Re}$`).test(c),d=r(N(o===void 0?n:void 0)),f=o??(n===void 0?s.text:d.data&&Ne(s.text,n,d.data));return(0,z.jsxs)(z.Fragment,{children:[(0,z.jsx)(He,{fallback:e??``}),(0,z.jsxs)(`nav`,{className:`controls recipes`,"aria-label":`Recipes`,children:[(0,z.jsx)(`span`,{className:`quiet`,children:`Start from`}),Z.map(({id:e,title:t})=>(0,z.jsx)(a,{className:e===s.id&&o===void 0?`button chosen`:`button`,from:`/pipelines/-/new`,search:t=>({...t,recipe:e,text:void 0}),replace:!0,children:t},e))]}),f===void 0?(0,z.jsx)(v,{query:d,what:`the topic's records`}):(0,z.jsx)(Ee,{name:u?c:``,saved:f,modules:ze,isNew:!0,onName:l,children:(0,z.jsx)(m,{label:`Name`,hint:`Letters, digits, underscore and hyphen`,children:e=>(0,z.jsx)(`input`,{...e,required:!0,pattern:Re,autoComplete:`off`,value:c,onChange:e=>l(e.target.value)})})},f)]})}function He({fallback:e}){let{topic:t=e}=Q.useSearch(),n=Q.useNavigate(),r=new Set([e,...Y(),t]),i=e=>n({search:t=>({...t,topic:e||void 0,text:void 0}),replace:!0});return(0,z.jsx)(`div`,{className:`recipe-topic`,children:(0,z.jsx)(m,{label:`Fit the recipes to a topic`,children:e=>(0,z.jsx)(`select`,{...e,value:t,onChange:e=>void i(e.target.value),children:Array.from(r,e=>(0,z.jsx)(`option`,{value:e,children:e||`None`},e))})})})}function Ue(){let{pipeline:e}=Le.useParams(),t=r({...ce(e),refetchOnMount:`always`}),n=r({...re(e),refetchOnMount:`always`}),[i,o]=(0,L.useState)(null);return i===null&&t.isSuccess&&t.isFetchedAfterMount&&n.isSuccess&&n.isFetchedAfterMount&&o({text:t.data,modules:n.data.modules}),(0,z.jsxs)(z.Fragment,{children:[(0,z.jsx)(E,{title:`Edit`,parent:(0,z.jsx)(u,{pipeline:e}),documentTitle:[`Edit`,e,`Pipelines`],summary:$}),i===null?(0,z.jsx)(v,{query:t.isSuccess?n:t,what:`the pipeline`,children:(0,z.jsx)(a,{className:`button`,to:`/pipelines`,children:`All pipelines`})}):(0,z.jsxs)(z.Fragment,{children:[t.data!==i.text&&(0,z.jsx)(S,{tone:`warn`,children:`The pipeline has changed since you opened it. Applying your text undoes that change.`}),(0,z.jsx)(Ee,{name:e,saved:i.text,modules:{...i.modules,...n.data?.modules},isNew:!1})]})]})}export{Ue as EditPipelinePage,Be as NewPipelinePage};