import{n as e}from"./rolldown-runtime-WkwZ5CU-.js";import{A as t,C as n,E as r,M as i,h as a,j as o,m as s,v as c}from"./libraries-C4tmFJX5.js";import{Ar as l,At as u,Er as d,Kt as f,Y as p,Zt as m,_t as h,ar as g,br as _,cn as v,ct as y,dn as b,gn as x,hn as S,it as C,kt as w,mn as T,or as ee,pn as E,sn as D}from"./shared-DRpd6l3q.js";/* empty css                  */import{t as te}from"./CodeEditor-BZaOWRxb.js";import{n as ne,t as O}from"./printed-yA2IliQr.js";import{t as k}from"./Reason-Cu3L69KH.js";import{a as A,t as re}from"./flow-CzbixBUw.js";import{a as j,c as ie,i as ae,l as oe,n as se,o as M,s as ce,u as le}from"./requests-GJNKRHd8.js";import{n as N}from"./EntryRows-BKlg_in6.js";import{n as P,t as F}from"./fields-iebOd4Yo.js";var I=e(i(),1),ue=/^pipelines: *(?:#.*)?\n(?: *(?:#.*)?\n)* +["']?([\w-]+)["']? *:/m,de=/^\s*\{.*?"pipelines"\s*:\s*\{\s*"([\w-]+)"\s*:/s;function L(e){return(ue.exec(e)??de.exec(e))?.[1]}var R=o(),fe=/`millstream pipeline close-windows [\w-]+`/;function z({text:e}){return(0,R.jsx)(b,{tone:`warn`,children:(0,R.jsx)(`span`,{className:`wrap`,children:D(e.replace(fe,`“Close windows” on the pipeline's page`))})})}var B=`Could not apply the pipeline`;function pe({draft:e,plan:r,isNew:i,onClose:a}){let{name:o}=e,s=t(),l=c(),[d,f]=(0,I.useState)(!1),[p,m]=(0,I.useState)(!1),h=async()=>(p||await se(o,`pause`),m(!0),await j(e,{replay:!1}),se(o,`replay`)),g=n({mutationFn:()=>d?h():j(e,{replay:r.needs_replay}),onSuccess:()=>s.invalidateQueries({refetchType:`none`})}),_=()=>g.mutate(void 0,{onSuccess:()=>void l({to:`/pipelines/$pipeline`,params:{pipeline:o},ignoreBlocker:!0})}),v=g.isPending||g.isSuccess;return i&&r.action!==`create`?(0,R.jsxs)(w,{title:`The name is taken`,onClose:a,children:[(0,R.jsxs)(`p`,{children:[`A pipeline named `,(0,R.jsx)(`b`,{className:`wrap`,children:o}),` exists already. Choose another name, or edit that pipeline.`]}),(0,R.jsx)(`form`,{method:`dialog`,className:`controls`,children:(0,R.jsx)(`button`,{type:`submit`,className:`button primary`,children:`Back to the text`})})]}):r.needs_replay||r.loses_state.length>0?(0,R.jsxs)(y,{title:`Apply and lose state`,name:o,action:r.needs_replay?`Apply and replay`:`Apply`,failure:B,error:g.error,isPending:v,details:(0,R.jsx)(V,{plan:r}),onConfirm:_,onClose:a,children:[`This change cannot keep the state.`,r.needs_replay&&` Every step starts empty, and the input is read again. The new results follow the earlier ones.`]}):d?(0,R.jsxs)(y,{title:`Apply and replay`,name:o,action:`Apply and replay`,failure:`Could not apply and replay the pipeline`,error:g.error,isPending:v,details:g.isError&&p&&(0,R.jsx)(b,{tone:`warn`,children:`The pipeline has been paused, and may have the new text. Try again to finish.`}),onConfirm:_,onClose:a,children:[`This discards the state of every step and begins again at the pipeline's `,(0,R.jsx)(`code`,{children:`start`}),`, even if it is paused. Input that has been deleted is missing from the new results, and `,(0,R.jsx)(`code`,{children:`start: latest`}),` skips all that is there now. Earlier results are kept, and the new ones follow them, so consumers get both. A pipeline with a `,(0,R.jsx)(`code`,{children:`table`}),` first deletes its earlier rows.`]}):(0,R.jsxs)(w,{title:`Plan`,onClose:a,children:[(0,R.jsx)(`p`,{children:me(r)}),(0,R.jsx)(V,{plan:r}),g.isError&&(0,R.jsx)(E,{error:g.error,title:B}),(0,R.jsxs)(u,{children:[r.action===`update`&&(0,R.jsx)(`button`,{type:`button`,className:`button`,disabled:v,onClick:()=>f(!0),children:`Apply and replay`}),(0,R.jsx)(`button`,{type:`button`,className:`button primary`,disabled:v,onClick:_,children:`Apply`})]})]})}function me({action:e}){return e===`create`?`This creates the pipeline and starts it.`:e===`none`?`Nothing changes in how the pipeline runs.`:`This changes the pipeline. Its state and positions are kept.`}function V({plan:{action:e,changes:t,loses_state:n,create_topics:r,warnings:i}}){let a=r.map(({name:e,partitions:t,internal:n})=>`\`${e}\` with ${l(t,`partition`)}${n?` (internal)`:``}`);return(0,R.jsxs)(`div`,{className:`plan`,"data-plan":e,children:[(0,R.jsx)(H,{title:`State that is lost`,items:n}),(0,R.jsx)(H,{title:`Changes`,items:t}),(0,R.jsx)(H,{title:`New topics`,items:a}),[...new Set(i)].map(e=>(0,R.jsx)(z,{text:e},e))]})}function H({title:e,items:t}){return t.length===0?null:(0,R.jsxs)(R.Fragment,{children:[(0,R.jsx)(`h3`,{children:e}),(0,R.jsx)(`ul`,{children:[...new Set(t)].map(e=>(0,R.jsx)(`li`,{children:D(e)},e))})]})}var he=/^ +at .*\bscript:(\d+)\)?$/m;function U(e){let t=new Map;for(let{reason:n}of e.rejected){let r=Number(he.exec(n)?.[1]??e.line);t.has(r)||t.set(r,{line:r,message:n})}return[...t.values()]}function ge(e){let t=e.filter(({record:e})=>e.window).length,n=e.length-t;return[n>0&&l(n,`record`),t>0&&l(t,`window`)].filter(Boolean).join(` and `)}var _e=36,W=e=>(0,R.jsx)(N,{payload:e===null?{kind:`null`,text:``}:{kind:`text`,text:e}}),G=e=>e===null?(0,R.jsx)(`i`,{className:`quiet`,children:`tombstone`}):W(e);function K({label:e,rows:t,isWindowed:n,below:r}){let i=[{header:`Key`,className:`mono wrap`,cell:({key:e})=>W(e)},{header:n?`Window start`:`Time`,className:`fit under`,cell:({start:e})=>e===null?`–`:(0,R.jsx)(S,{millis:e})}],a=t.some(({value:e})=>e!==null&&e.length>_e);return a||i.push({header:`Value`,className:`full mono wrap`,cell:({value:e})=>G(e)}),(0,R.jsx)(m,{label:e,columns:i,rows:t,rowKey:({id:e})=>e,marks:({key:e,value:t})=>({"data-key":e??void 0,"data-value":t??`null`}),below:a?e=>(0,R.jsxs)(R.Fragment,{children:[(0,R.jsx)(`div`,{className:`mono wrap`,children:G(e.value)}),r?.(e)]}):r})}function ve(e){let t=e.indexOf(`table`),n=e=>t>=0&&e>t,r=e.findLastIndex((e,t)=>e===`aggregate`||e===`join`&&n(t));return r<0?!1:!e.some((e,t)=>t>r&&(e===`join`||re.has(e)))}function ye(e){let t=new Map;for(let n of e)t.set(`${n.window?.start_ms} ${n.window?.end_ms} ${JSON.stringify(n.key)}`,n);return[...t.values()].toSorted((e,t)=>Number(e.value===null)-Number(t.value===null))}var be=[[`3`,`3 records`],[`10`,`10 records`],[`100`,`100 records`]];function xe({preview:{warnings:e,input:t,steps:n}}){let[r,i]=(0,I.useState)(`3`),a=n.map(({kind:e})=>e);return(0,R.jsxs)(`div`,{className:`samples`,children:[[...new Set(e)].map(e=>(0,R.jsx)(z,{text:e},e)),n.map(e=>e.logs.length>0&&(0,R.jsx)(Se,{step:e},e.index)),t.length===0?(0,R.jsx)(v,{children:`The input has no records to try the steps on. Produce some, and they appear here.`}):(0,R.jsxs)(R.Fragment,{children:[(0,R.jsx)(_,{label:`Records shown for each step`,value:r,options:be,onChange:i}),(0,R.jsx)(q,{id:`input`,title:`Input`,records:t,rejected:[],limit:Number(r)}),n.map(e=>(0,R.jsx)(q,{id:String(e.index),title:`After ${A(e)}, line ${e.line}`,records:e.records,rejected:e.rejected,areUpdates:ve(a.slice(0,e.index+1)),limit:Number(r)},e.index))]})]})}function q({id:e,title:t,records:n,rejected:r,areUpdates:i=!1,limit:a}){let o=r.slice(0,a).map(({reason:e,record:t},n)=>Object.assign(J(t,n),{reason:e})),s=n.some(({window:e})=>e),c=i?ye(n):n,u=n.filter(({value:e})=>e===null).length;return(0,R.jsxs)(`div`,{"data-sample":e,"data-records":n.length,"data-rejected":r.length,children:[(0,R.jsxs)(`div`,{className:`controls`,children:[(0,R.jsx)(`h3`,{className:`wrap`,children:t}),(0,R.jsxs)(`span`,{className:`quiet`,children:[l(n.length,`record`),u>0&&`, including ${l(u,`tombstone`)}`]}),r.length>0&&(0,R.jsxs)(x,{tone:`warn`,children:[d(r.length),` rejected`]})]}),n.length>0&&(0,R.jsx)(K,{label:t,rows:c.slice(0,a).map(J),isWindowed:s,below:Ce}),c.length<n.length&&(0,R.jsxs)(`p`,{className:`footnote`,children:[`Only the last update of each key`,s&&` and window`,` is shown.`]}),s&&e!==`input`&&(0,R.jsx)(`p`,{className:`footnote`,children:`These windows have only the preview's input, so they can lack older records.`}),o.length>0&&(0,R.jsx)(K,{label:`${t}: rejected`,rows:o,isWindowed:r.some(({record:e})=>e.window),below:({reason:e})=>(0,R.jsx)(`span`,{className:`wrap`,children:(0,R.jsxs)(x,{tone:`warn`,children:[`Rejected: `,(0,R.jsx)(k,{text:e})]})})})]})}function Se({step:e}){let t=`Printed by ${A(e)}, line ${e.line}`;return(0,R.jsxs)(`div`,{className:`printed`,"data-printed":e.index,children:[(0,R.jsx)(`h3`,{className:`wrap`,children:t}),(0,R.jsx)(`pre`,{role:`group`,"aria-label":t,tabIndex:0,children:O(e.logs)})]})}function J({key:e,value:t,timestamp_ms:n,window:r,headers:i},a){return{id:a,key:e??null,value:t??null,start:r?.start_ms??n??null,headers:i}}function Ce({headers:e}){let t=e.filter(({name:e})=>!e.startsWith(`window.`)).map(({name:e,value:t})=>`${e}: ${t}`);return t.length===0?null:(0,R.jsxs)(`div`,{className:`mono wrap`,children:[(0,R.jsx)(`i`,{className:`quiet`,children:`headers `}),(0,R.jsx)(N,{payload:{kind:`text`,text:t.join(`, `)}})]})}function we(e,t){let n=r(ce).data,i=Y(),[,a,o]=/^ *from:\s+(\[ *|- +)?["']?([\w.-]+)/m.exec(e)??[],s=r(M(i.find(e=>e===o))).data??[];return{schema:n,topics:i,samples:[s.length>0&&a===void 0?s:[...s,...t?.input??[]],...(t?.steps??[]).map(({records:e})=>e)]}}function Y(){return(r(C()).data?.topics??[]).filter(({internal:e})=>!e).map(({name:e})=>e)}var Te=/\bexport\s+default\b/;function Ee({name:e,saved:t,modules:i,isNew:a,children:o,onName:s}){let[c,l]=(0,I.useState)(t),u=(0,I.useRef)(null),d=r(ae({name:p(e),text:p(c),modules:i})),f=d.data?.preview,[m,h]=(0,I.useState)();f?.errors.length===0&&m!==d.data&&h(d.data);let g=we(c,m?.preview),_=Te.test(c)&&!Te.test(m?.text??``),y=p(d.isFetching)&&d.isFetching&&_,x=n({mutationFn:e=>j(e,{dry_run:!0})}),S=d.data?.text===c,C=x.variables?.text===c&&x.variables.name===e,w=C?oe(x.error):[],D=w.length>0?w:f?.errors??[],O=w.length>0||S;return(0,R.jsxs)(R.Fragment,{children:[(0,R.jsxs)(`div`,{className:`split even`,"data-preview":S?`current`:`stale`,children:[(0,R.jsxs)(`form`,{className:`draft`,onSubmit:t=>{t.preventDefault(),x.isPending||x.mutate({name:e,text:c,modules:i})},children:[o,(0,R.jsx)(te,{ref:u,language:`pipeline`,label:`Text`,value:c,errors:O?D:[],warnings:S?f?.steps.flatMap(U):[],vocabulary:g,onChange:e=>{let t=L(e);t!==void 0&&t!==L(c)&&s?.(t),l(e),x.reset()}}),(0,R.jsxs)(`div`,{"aria-live":`polite`,children:[(0,R.jsx)(De,{errors:D,isCurrent:O,editor:u}),(0,R.jsx)(Oe,{steps:f?.steps??[],isCurrent:S,editor:u})]}),C&&x.isError&&w.length===0&&(0,R.jsx)(E,{error:x.error,title:`Could not plan the pipeline`}),(0,R.jsxs)(`p`,{className:`controls`,children:[(0,R.jsx)(`button`,{type:`submit`,className:`button primary`,"aria-disabled":x.isPending,children:`Review the plan`}),w.length>0&&(0,R.jsx)(`span`,{className:`bad`,role:`alert`,children:`Correct the errors first.`})]})]}),(0,R.jsxs)(ee,{title:`Preview`,summary:`The latest input records after each step. Nothing is written.`,children:[(0,R.jsx)(T,{query:d,what:`the preview`}),y&&(0,R.jsx)(b,{children:`Starting the script. For its first one, a node compiles the JavaScript interpreter, which takes some seconds.`}),f!==void 0&&f.errors.length>0&&(0,R.jsx)(v,{children:m===void 0?`Records appear when the text has no errors.`:`This preview is of the last text without errors.`}),m!==void 0&&(0,R.jsx)(xe,{preview:m.preview})]})]}),C&&x.isSuccess&&(0,R.jsx)(pe,{draft:x.variables,plan:x.data,isNew:a,onClose:()=>x.reset()}),(0,R.jsx)(ne,{isChanged:c!==t})]})}function De({errors:e,isCurrent:t,editor:n}){return e.map(({line:e,column:r,message:i,corrected_line:a},o)=>(0,R.jsxs)(b,{tone:`bad`,action:typeof a==`string`&&(0,R.jsxs)(`button`,{type:`button`,className:`button`,disabled:!t,onClick:()=>n.current?.replaceLine(e,a),children:[`Correct line `,e]}),children:[(0,R.jsxs)(`p`,{className:`wrap`,"data-error":`${e}:${r}`,children:[(0,R.jsx)(ke,{line:e,column:r,isCurrent:t,editor:n}),` `,D(i)]}),typeof a==`string`&&(0,R.jsx)(`pre`,{children:a})]},o))}function Oe({steps:e,isCurrent:t,editor:n}){return e.map(e=>{let[r]=U(e);return r===void 0?null:(0,R.jsx)(b,{tone:`warn`,children:(0,R.jsxs)(`p`,{className:`wrap`,"data-rejecting":e.line,children:[(0,R.jsx)(ke,{line:r.line,isCurrent:t,editor:n}),` `,A(e),` rejects`,` `,ge(e.rejected),` of the preview. First reason: `,(0,R.jsx)(k,{text:r.message})]})},e.index)})}function ke({line:e,column:t,isCurrent:n,editor:r}){return(0,R.jsxs)(`button`,{type:`button`,className:`name result-key`,title:`Go to this place`,disabled:!n,onClick:()=>r.current?.goTo({line:e,column:t}),children:[`Line `,e,t!==void 0&&`, column ${t}`,`:`]})}var Ae=`total`,je=/(^|_)(id|at|ts|ms|date|time|timestamp)$/i,X=`  - table: {}
`,Me=`  - table: { format: debezium }
`;function Ne(e,t,n){let r=e.includes(X)?Pe(n):void 0,i=F(n,r),a=[...i.keys()].filter(e=>/^[\p{L}\p{N}_ ().-]+$/u.test(e));return e.replace(X,()=>r===void 0?Fe(n,a):Me).replaceAll(/(?<=value|json\(\))\.(total|country|customer)\b/g,(e,t)=>{let n=a.filter(e=>i.get(e)===(t===Ae?`number`:`string`)),r=n.find(e=>!je.test(e))??n[0];return i.has(t)||r===void 0?e:P(r)?`.${r}`:`["${r}"]`}).replaceAll(/(?<=^ *(?:from|to): ).*/gm,e=>Ie(e.replace(/orders?/,t)))}function Pe(e){let t=[[],[`payload`]].find(t=>{let n=F(e,t);return n.has(`op`)&&n.has(`after`)});return t&&[...t,`after`]}function Fe(e,t){if(e.length===0||e.some(({key:e})=>e!==null))return X;let n=t.find(e=>P(e)&&/(^ID|_id|[a-z]Id)$/.test(e));return`  - key: value.${t.includes(`id`)?`id`:n??`id`}\n${X}`}function Ie(e){return/^[a-z]/i.test(e)&&!/^(true|false|null)$/i.test(e)?e:JSON.stringify(e)}var Z=[{id:`count`,title:`Count per minute`,text:`# Replace the topics and fields with your own.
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
`}],Q=s(`/pipelines/-/new`),Le=s(`/pipelines/$pipeline/edit`),$=`Nothing changes until you have reviewed the plan and applied it.`,Re=`[A-Za-z0-9_\\-]+`,ze={};function Be(){let e=r(C()),t=Y(),[n,i]=(0,I.useState)();return n===void 0&&!e.isFetching&&i(t),(0,R.jsxs)(R.Fragment,{children:[(0,R.jsx)(g,{title:`New pipeline`,parent:(0,R.jsx)(a,{to:`/pipelines`,children:`Pipelines`}),summary:$}),n===void 0?(0,R.jsx)(T,{query:e,what:`the topics`}):(0,R.jsx)(Ve,{onlyTopic:n.length===1?n[0]:void 0})]})}function Ve({onlyTopic:e}){let{recipe:t,topic:n=e,name:i=``,text:o}=Q.useSearch(),s=Z.find(({id:e})=>e===t)??Z[0],[c,l]=(0,I.useState)(i||(L(o??``)??``)),u=RegExp(`^${Re}$`).test(c),d=r(M(o===void 0?n:void 0)),f=o??(n===void 0?s.text:d.data&&Ne(s.text,n,d.data));return(0,R.jsxs)(R.Fragment,{children:[(0,R.jsx)(He,{fallback:e??``}),(0,R.jsxs)(`nav`,{className:`controls recipes`,"aria-label":`Recipes`,children:[(0,R.jsx)(`span`,{className:`quiet`,children:`Start from`}),Z.map(({id:e,title:t})=>(0,R.jsx)(a,{className:e===s.id&&o===void 0?`button chosen`:`button`,from:`/pipelines/-/new`,search:t=>({...t,recipe:e,text:void 0}),replace:!0,children:t},e))]}),f===void 0?(0,R.jsx)(T,{query:d,what:`the topic's records`}):(0,R.jsx)(Ee,{name:u?c:``,saved:f,modules:ze,isNew:!0,onName:l,children:(0,R.jsx)(h,{label:`Name`,hint:`Letters, digits, underscore and hyphen`,children:e=>(0,R.jsx)(`input`,{...e,required:!0,pattern:Re,autoComplete:`off`,value:c,onChange:e=>l(e.target.value)})})},f)]})}function He({fallback:e}){let{topic:t=e}=Q.useSearch(),n=Q.useNavigate(),r=new Set([e,...Y(),t]),i=e=>n({search:t=>({...t,topic:e||void 0,text:void 0}),replace:!0});return(0,R.jsx)(`div`,{className:`recipe-topic`,children:(0,R.jsx)(h,{label:`Fit the recipes to a topic`,children:e=>(0,R.jsx)(`select`,{...e,value:t,onChange:e=>void i(e.target.value),children:Array.from(r,e=>(0,R.jsx)(`option`,{value:e,children:e||`None`},e))})})})}function Ue(){let{pipeline:e}=Le.useParams(),t=r({...le(e),refetchOnMount:`always`}),n=r({...ie(e),refetchOnMount:`always`}),[i,o]=(0,I.useState)(null);return i===null&&t.isSuccess&&t.isFetchedAfterMount&&n.isSuccess&&n.isFetchedAfterMount&&o({text:t.data,modules:n.data.modules}),(0,R.jsxs)(R.Fragment,{children:[(0,R.jsx)(g,{title:`Edit`,parent:(0,R.jsx)(f,{pipeline:e}),documentTitle:[`Edit`,e,`Pipelines`],summary:$}),i===null?(0,R.jsx)(T,{query:t.isSuccess?n:t,what:`the pipeline`,children:(0,R.jsx)(a,{className:`button`,to:`/pipelines`,children:`All pipelines`})}):(0,R.jsxs)(R.Fragment,{children:[t.data!==i.text&&(0,R.jsx)(b,{tone:`warn`,children:`The pipeline has changed since you opened it. Applying your text undoes that change.`}),(0,R.jsx)(Ee,{name:e,saved:i.text,modules:{...i.modules,...n.data?.modules},isNew:!1})]})]})}export{Ue as EditPipelinePage,Be as NewPipelinePage};